// A router in the underlay of a lab: hosts reach each other through the switch's namespace, which forwards packets with
// its own MTU and reports the limit by ICMP, unless that is dropped.
import { onTestFinished } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { loadRuleset, replaceTable } from '../../../src/host/firewall/nftables.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { ip } from '../host/own-namespace.ts'

const ROUTER = '192.168.56.254'

export class LabRouter {
  readonly #namespace: string

  private constructor(namespace: string) {
    this.#namespace = namespace
  }

  /** Puts the router between all hosts. */
  static async between(lab: Lab): Promise<LabRouter> {
    const namespace = lab.namespace('switch')
    ip('-n', namespace, 'address', 'add', `${ROUTER}/24`, 'dev', 'switch')
    const settings = ['ip_forward=1', 'conf.all.send_redirects=0', 'conf.switch.send_redirects=0']
    await run(['sysctl', '-qw', ...settings.map((setting) => `net.ipv4.${setting}`)], { namespace })
    for (const { name, underlayAddress: own } of lab.hosts) {
      const peers = lab.hosts.map(({ underlayAddress }) => underlayAddress).filter((address) => address !== own)
      for (const address of peers) ip('-n', lab.namespace(name), 'route', 'add', address, 'via', ROUTER)
    }
    return new LabRouter(namespace)
  }

  /** Packets larger than so many bytes are fragmented, or refused with ICMP when they have DF. */
  setMtu(mtuBytes: number): void {
    ip('-n', this.#namespace, 'link', 'set', 'switch', 'mtu', String(mtuBytes))
  }

  /** How many packets it has fragmented. */
  async fragmented(): Promise<number> {
    const counters = await run(['nstat', '-asz', 'IpFragOKs'], { namespace: this.#namespace })
    return Number(/^IpFragOKs\s+(\d+)/m.exec(counters)?.[1])
  }

  /** Drops its ICMP messages until the end of the test. */
  async dropIcmp(): Promise<void> {
    const load = (rules: string) => loadRuleset(replaceTable('ip', 'silence', rules), { namespace: this.#namespace })
    await load('chain silence {\ntype filter hook output priority 0;\nip protocol icmp drop\n}')
    onTestFinished(() => load(''))
  }
}
