// The router between the two sites: a namespace, or Debian's kernel in a guest, since the machine's may lack fq_codel.
import { afterAll } from 'vitest'
import { prepareBoot } from '../guests/guest.ts'
import { MachineProcess } from '../guests/machine-process.ts'
import { ip, ownNamespace } from '../host/own-namespace.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { enableForwarding } from '../lab/daemon-under-test.ts'
import { type Family, IPV4, IPV6, ROUTER, SITES } from './addresses.ts'
import { ipBatch, setNetSysctl } from './namespaces.ts'

export interface Router {
  /** Holds the far ends of the hosts' links, `port1` and `port2`. */
  readonly namespace: string
  /** Returns the commands of `ip` that connect the port of a site. */
  attach(site: number): string[]
}

function routerAddress(family: Family, site: number): string {
  return `${family.underlay(site, ROUTER)}/${family.prefixLength}`
}

/** Call inside a test. */
export function plainRouter(families: readonly Family[]): Router {
  const namespace = ownNamespace()
  enableForwarding(namespace)
  if (families.includes(IPV6)) setNetSysctl(namespace, 'ipv6/conf/default/accept_dad', '0')
  return {
    namespace,
    attach: (site) => families.map((family) => `address add ${routerAddress(family, site)} dev port${site}`),
  }
}

/** Returns a function that boots a router with 3 Mbit/s and fq_codel at its first call. The router ends with the file. */
export function sharedSlowRouter(): () => Promise<Router> {
  const namespace = `flx-slow-${process.pid}`
  let booted: Promise<Router> | undefined
  let guest: MachineProcess | undefined
  afterAll(async () => {
    await guest?.kill()
    if (booted !== undefined) ip('netns', 'delete', namespace)
  })
  const boot = async (): Promise<Router> => {
    ip('netns', 'add', namespace)
    ipBatch(namespace, SITES.flatMap(bridgeCommands))
    const links = SITES.map((site) => ({ tap: `tap${site}`, address: routerAddress(IPV4, site) }))
    // A script takes the place of the guest's agent, because Node starts slowly on an emulated processor.
    const script = ['echo 1 >/proc/sys/net/ipv6/conf/all/forwarding', ...SITES.flatMap(guestCommands)]
    const program = ['sh', '-ec', `${script.join('; ')}; echo the router is ready; exec sleep infinity`]
    guest = new MachineProcess(
      namespace,
      prepareBoot(temporaryDirectory(), links, program, ['sch_tbf', 'sch_fq_codel']),
    )
    await guest.readUntil(/the router is ready\n/, 'the boot')
    return { namespace, attach: (site) => [`link set port${site} master bridge${site}`] }
  }
  return () => {
    booted ??= boot()
    return booted
  }
}

/** The long queue of the TAP loses nothing while the guest waits for a CPU. */
function bridgeCommands(site: number): string[] {
  return [
    `link add bridge${site} up type bridge mcast_snooping 0`,
    `tuntap add mode tap name tap${site}`,
    `link set tap${site} master bridge${site} txqueuelen 20000 up`,
  ]
}

/**
 * At a higher rate, small packets would wait for the emulated processor and not in fq_codel. With a short queue, overload causes
 * loss within a second. With many buckets, two flows hardly ever share one.
 */
function guestCommands(site: number): string[] {
  const device = `eth${site - 1}`
  return [
    `ip address add ${routerAddress(IPV6, site)} dev ${device} nodad`,
    `tc qdisc add dev ${device} root handle 1: tbf rate 3mbit burst 16k latency 1s`,
    `tc qdisc add dev ${device} parent 1:1 fq_codel limit 256 flows 32768`,
  ]
}
