// Nebula as a peer of the benchmark: a CA, and a certificate and a static address for each host.
import { writeFileSync } from 'node:fs'
import { run } from '../../../host/command.ts'
import { ENCRYPTION_OVERHEAD_BYTES, PEER_PORT, type PeerOverlay, transitAddress } from './overlay.ts'

export const NEBULA: PeerOverlay = {
  program: 'nebula',
  about: 'encrypts with AES-GCM',
  needs: ['nebula-cert'],
  device: () => 'nebula1',
  async prepare({ name, number, subnet, mtuBytes, other, file }) {
    const pair = (flag: string, owner: string) => [
      `-${flag}-crt=${file(`${owner}.crt`)}`,
      `-${flag}-key=${file(`${owner}.key`)}`,
    ]
    if (number === 1) await run(['nebula-cert', 'ca', '-name=bench', ...pair('out', 'ca')])
    const claims = [`-name=${name}`, `-ip=${transitAddress(number)}/24`, `-subnets=${subnet}`]
    await run(['nebula-cert', 'sign', ...claims, ...pair('ca', 'ca'), ...pair('out', name)])
    const via = transitAddress(3 - number)
    const mtu = mtuBytes - ENCRYPTION_OVERHEAD_BYTES
    const any = [{ port: 'any', proto: 'any', host: 'any', local_cidr: '0.0.0.0/0' }]
    const config = {
      pki: { ca: file('ca.crt'), cert: file(`${name}.crt`), key: file(`${name}.key`) },
      static_host_map: { [via]: [`${other.underlayAddress}:${PEER_PORT}`] },
      // The buffer sizes are those that Nebula's example suggests.
      listen: { host: '0.0.0.0', port: PEER_PORT, read_buffer: 10 << 20, write_buffer: 10 << 20 },
      tun: { dev: 'nebula1', mtu, unsafe_routes: [{ route: other.subnet, via, mtu }] },
      firewall: { inbound: any, outbound: any },
    }
    writeFileSync(file(`${name}.yml`), JSON.stringify(config))
    return ['-config', file(`${name}.yml`)]
  },
}
