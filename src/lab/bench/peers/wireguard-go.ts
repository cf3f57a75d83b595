// wireguard-go as a peer of the benchmark, set up by `wg` and `ip` as an operator would.
import { readFileSync, writeFileSync } from 'node:fs'
import { run } from '../../../host/command.ts'
import { batch } from '../../../host/ip.ts'
import { ENCRYPTION_OVERHEAD_BYTES, PEER_PORT, type PeerOverlay } from './overlay.ts'

export const WIREGUARD_GO: PeerOverlay = {
  program: 'wireguard-go',
  about: 'encrypts with ChaCha20-Poly1305',
  needs: ['wg'],
  // The control socket is named after the device, in a directory of the machine.
  device: ({ number }, lab) => `${lab.name}w${number}`,
  async prepare(site, lab) {
    const key = await run(['wg', 'genkey'])
    writeFileSync(site.file(`${site.name}.key`), key, { mode: 0o600 })
    return ['--foreground', this.device(site, lab)]
  },
  async configure({ name, namespace, mtuBytes, other, file, retry }, device) {
    const key = await run(['wg', 'pubkey'], { input: readFileSync(file(`${other.name}.key`), 'utf8') })
    const peer = ['peer', key.trim(), 'endpoint', `${other.underlayAddress}:${PEER_PORT}`, 'allowed-ips', other.subnet]
    await retry(['wg', 'set', device, 'listen-port', String(PEER_PORT), 'private-key', file(`${name}.key`), ...peer])
    const commands = [
      `link set dev ${device} mtu ${mtuBytes - ENCRYPTION_OVERHEAD_BYTES} up`,
      `route add ${other.subnet} dev ${device}`,
    ]
    await batch('ip', commands, { namespace })
  },
}
