// DirectRouting in a network with both families, in which the route of IPv6 has no tunnel port to probe.
// @module-tag daemon
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { inNamespace } from '../../../src/host/command.ts'
import { ip } from '../../support/host/own-namespace.ts'
import { CONFIG, flannelette, runDaemons, twoHosts, writeConfig } from '../../support/lab/daemon-under-test.ts'

test('ping and doctor find no fault', async () => {
  const hosts = twoHosts()
  const [{ store, namespace, stateDirectory, subnetFile }, peer] = hosts
  const Backend = { Type: 'vxlan', DirectRouting: true }
  writeConfig(store, { ...CONFIG, EnableIPv6: true, IPv6Network: 'fd00:10:244::/48', Backend })
  for (const [index, host] of hosts.entries()) {
    ip('-n', host.namespace, 'address', 'replace', `2001:db8::${index + 1}/64`, 'dev', 'eth0', 'nodad')
  }
  const [daemon] = await runDaemons(hosts)
  const ways = () => daemon!.status?.peers[0]?.ways?.map(({ way }) => way)
  await expect.poll(ways).toEqual(['direct', 'direct'])

  // A command that fails rejects.
  const ask = async (...words: string[]) => {
    const [program, ...args] = inNamespace(namespace, flannelette(...words, '--state-dir', stateDirectory, '--json'))
    return JSON.parse((await promisify(execFile)(program!, args)).stdout)
  }
  const { rungs: steps } = await ask('ping', peer.address, '--count', '1')
  expect(steps).toContainEqual(expect.objectContaining({ name: 'underlay-ipv6', verdict: 'good' }))
  const { peers } = await ask('doctor', '--peers', '--subnet-file', subnetFile)
  expect(peers).toMatchObject([{ publicIp: peer.address, direct: true }])
})
