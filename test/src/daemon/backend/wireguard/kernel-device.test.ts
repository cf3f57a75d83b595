// What reaches `wg`, which is a script here that records its arguments and its input.
import { readFileSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, test, vi } from 'vitest'
import { KernelDevice } from '../../../../../src/daemon/backend/wireguard/kernel-device.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'

const RECORDING_WG = `#!/bin/sh
echo "$@" >>"$0.arguments"
if [ "$1" = addconf ]; then cat >>"$0.input"; fi
`

test('a peer gets the PSK and only its subnets, a removed one goes, and no secret is an argument', async () => {
  const directory = temporaryDirectory()
  writeFileSync(`${directory}/wg`, RECORDING_WG, { mode: 0o755 })
  vi.stubEnv('PATH', `${directory}:${process.env.PATH}`)
  onTestFinished(() => void vi.unstubAllEnvs())
  const access = { presharedKey: 'shared', subnets: ['10.244.2.0/24', 'fd00:2::/64'] }
  await new KernelDevice('wg-test').apply({
    privateKey: 'private',
    removed: ['former'],
    changed: [{ publicKey: 'public', access, endpoint: null, keepaliveSeconds: 0 }],
  })
  const recorded = (what: string) => readFileSync(`${directory}/wg.${what}`, 'utf8').trimEnd().split('\n')
  expect(recorded('arguments')).toEqual(['set wg-test peer former remove', 'addconf wg-test /proc/self/fd/0'])
  expect(recorded('input')).toEqual([
    '[Interface]',
    'PrivateKey = private',
    '[Peer]',
    'PublicKey = public',
    'PresharedKey = shared',
    'AllowedIPs = 10.244.2.0/24, fd00:2::/64',
    'PersistentKeepalive = 0',
  ])
})
