// What runs on a host before flannelette comes, and must go on working: a DNS server, a VPN, or the resolver of a VPN.
import { generateKeyPairSync } from 'node:crypto'
import { existsSync } from 'node:fs'
import { expect } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { execIn } from '../host/own-namespace.ts'
import { GATEWAY, OUTSIDE_SERVER, serveIn } from '../package/container-host.ts'
import { until } from '../until.ts'
import type { Choice } from './choices.ts'
import type { Internet } from './internet.ts'
import type { SiteHost } from './site-host.ts'

export interface Resident {
  readonly install: (host: SiteHost) => Promise<void>
  readonly expectWorking: (host: SiteHost) => Promise<void>
  /** A name that only such a host can resolve, and its containers too. */
  readonly privateName?: { readonly name: string; readonly address: string }
}

const PRINTER = { name: 'printer.home.test', address: '192.168.1.99' }
const WIKI = { name: 'wiki.office.test', address: '10.99.0.1' }
const OFFICE_PORT = 51900
/** The public name server, which does not know the wiki, always answers first. */
const OFFICE_DELAY_MS = 100

/** Debian's dnsmasq listens on all addresses by default, as Pi-hole does. Only Podman's resolver needs that to change. */
function dnsServer(engine: Choice['engine']): Resident {
  return {
    privateName: PRINTER,
    async install(host) {
      await host.machine.run(`
        mkdir -p /etc/dnsmasq.d
        printf '%s\\n' no-resolv server=${GATEWAY} host-record=${PRINTER.name},${PRINTER.address} >/etc/dnsmasq.d/home.conf`)
      await host.install('runit-helper', 'dnsmasq-base', 'dnsmasq')
      await host.machine.run('echo nameserver 127.0.0.1 >/etc/resolv.conf')
      await host.openPort('udp', 53)
    },
    async expectWorking(host) {
      const response = await host.askFromLan('nslookup', '-type=a', PRINTER.name, host.outlet.address)
      expect(response, `the DNS server of ${host.name}`).toContain(PRINTER.address)
      await host.machine.run(`getent ahostsv4 ${PRINTER.name}`)
      if (engine === 'docker')
        expect(await host.machine.run('ss -Hlnup sport = :53')).toMatch(/0\.0\.0\.0:53 .*dnsmasq/)
    },
  }
}

function newKeys(): { privateKey: string; publicKey: string } {
  const { d, x } = generateKeyPairSync('x25519').privateKey.export({ format: 'jwk' })
  const base64 = (text: string) => Buffer.from(text, 'base64url').toString('base64')
  return { privateKey: base64(d!), publicKey: base64(x!) }
}

/** The far end of the VPN, with the wiki and a name server that knows it. */
class Office {
  readonly #keys = newKeys()
  readonly #namespace: string
  /** The sockets of all wireguard-go share one folder. */
  readonly #device: string
  #clients = 0

  constructor({ namespace }: Internet) {
    this.#namespace = namespace
    this.#device = namespace.replace('flx', 'wg')
  }

  async open(): Promise<void> {
    const device = this.#device
    serveIn(this.#namespace, 'sh', '-c', `exec wireguard-go --foreground ${device} 2>/dev/null`)
    await until(() => existsSync(`/run/wireguard/${device}.sock`), { limitMs: 60_000, intervalMs: 50 })
    const configure = `wg set ${device} listen-port ${OFFICE_PORT} private-key <(echo ${this.#keys.privateKey})`
    await run(['bash', '-c', configure])
    execIn(this.#namespace, 'sh', '-ec', `ip address add ${WIKI.address}/24 dev ${device}; ip link set ${device} up`)
    serveIn(this.#namespace, ...OUTSIDE_SERVER, WIKI.address, WIKI.name, String(OFFICE_DELAY_MS))
  }

  async connect(host: SiteHost, port: number): Promise<void> {
    const { privateKey, publicKey } = newKeys()
    const address = `10.99.0.${10 + this.#clients++}`
    await run(['wg', 'set', this.#device, 'peer', publicKey, 'allowed-ips', address])
    const config = [
      '[Interface]',
      `PrivateKey = ${privateKey}`,
      `Address = ${address}/24`,
      `ListenPort = ${port}`,
      '[Peer]',
      `PublicKey = ${this.#keys.publicKey}`,
      `Endpoint = ${GATEWAY}:${OFFICE_PORT}`,
      'AllowedIPs = 10.99.0.0/24',
    ]
    await host.install('wireguard-tools', 'wireguard-go')
    await host.machine.run(`echo '${config.join('\n')}' >/etc/wireguard/wg0.conf; systemctl enable --now wg-quick@wg0`)
  }
}

async function vpn(internet: Internet, port: number): Promise<Resident> {
  const office = new Office(internet)
  await office.open()
  return {
    install: (host) => office.connect(host, port),
    async expectWorking({ machine, name }) {
      expect(await machine.run('wg show wg0 listen-port'), `the port of the VPN on ${name}`).toBe(String(port))
      await machine.run(`timeout 5 busybox wget -qO- http://${WIKI.address}/`)
    },
  }
}

async function vpnWithResolver(internet: Internet): Promise<Resident> {
  const tunnel = await vpn(internet, OFFICE_PORT)
  return {
    privateName: WIKI,
    async install(host) {
      await tunnel.install(host)
      await host.machine.run(`printf 'nameserver %s\\n' ${WIKI.address} ${GATEWAY} >/etc/resolv.conf`)
    },
    async expectWorking(host) {
      await tunnel.expectWorking(host)
      await host.machine.run(`getent ahostsv4 ${WIKI.name}`)
    },
  }
}

/** Resolves with `null` if nothing runs on the hosts. 1:1 NAT is a matter of the underlay. */
export async function residentOf({ alreadyThere, engine }: Choice, internet: Internet): Promise<Resident | null> {
  if (alreadyThere === 'a DNS server') return dnsServer(engine)
  if (alreadyThere === 'a VPN on port 51820') return vpn(internet, 51820)
  if (alreadyThere === "a VPN's resolver") return vpnWithResolver(internet)
  return null
}
