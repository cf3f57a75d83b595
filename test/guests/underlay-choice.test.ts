// The table of underlay choices on a kernel that has bonds, VLANs, VRFs and dummy devices. With RECORD_UNDERLAY=1 the
// answers of `ip` are recorded for the unit tests.
import { writeFileSync } from 'node:fs'
import { afterAll, beforeAll } from 'vitest'
import { guestObstacle, loadModules } from '../support/guests/guest.ts'
import { bootLinkedGuest, type LinkedGuest } from '../support/guests/linked-guest.ts'
import { mustRunIn, runIn } from '../support/guests/place.ts'
import { testUnderlayCases } from '../support/underlay/cases.ts'
import { HOSTS, RECORDING, SWITCH } from '../support/underlay/hosts.ts'

const obstacle = guestObstacle()
const answers = new Map<string, readonly [host: string, command: string, output: unknown]>()
let guest: LinkedGuest | undefined

const namespaceOf = (host: string) => `flx-${host.replaceAll(' ', '-')}`

/** The script that builds a host. The other end of an interface is set up at once: next hops need a carrier. */
function scriptOf(host: string, lines: readonly string[]): string {
  const namespace = namespaceOf(host)
  const commands = ['net.ipv6.conf.default.accept_dad=0', 'link set lo up', ...lines].map((line) => {
    if (line.includes('=')) return `ip netns exec ${namespace} sysctl -q ${line}`
    return `ip -n ${namespace} ${line}${line.includes(SWITCH) ? `; ip -n ${SWITCH} link set group default up` : ''}`
  })
  return [`ip netns add ${namespace}`, ...commands].join('\n')
}

beforeAll(async () => {
  if (obstacle !== null) return
  guest = await bootLinkedGuest()
  await loadModules(guest, 'veth', 'bridge', 'bonding', '8021q', 'vrf', 'dummy', 'vxlan')
  await mustRunIn(guest, ['ip', 'netns', 'add', SWITCH])
  for (const [host, lines] of Object.entries(HOSTS)) await mustRunIn(guest, ['sh', '-exc', scriptOf(host, lines)])
}, 600_000)

afterAll(async () => {
  await guest?.stop()
  if (process.env.RECORD_UNDERLAY !== '1') return
  writeFileSync(RECORDING, [...answers.values()].map((answer) => `${JSON.stringify(answer)}\n`).join(''))
})

async function showIn<T>(host: string, args: readonly string[]): Promise<T[]> {
  const key = `${host} ${args}`
  if (!answers.has(key)) {
    const { exitCode, stdout } = await runIn(guest!, ['ip', '-n', namespaceOf(host), '-json', '-details', ...args])
    answers.set(key, [host, args.join(' '), exitCode === 0 ? JSON.parse(stdout) : null])
  }
  return (answers.get(key)![2] as T[] | null) ?? Promise.reject(new Error(`ip failed: ${key}`))
}

testUnderlayCases(showIn, obstacle)
