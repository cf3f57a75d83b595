// Cyclone DDS, Avahi and iperf 2 with their default settings, in pods of any kind. The programs are those of this machine; only
// their network is the pod's.
import { expect } from 'vitest'
import { isInstalled, run } from '../../../src/host/command.ts'
import { startProgram } from './relays.ts'

const PACKAGES = 'cyclonedds-tools avahi-daemon avahi-utils iperf'
const PATIENCE = { interval: 200 }
const IPERF_GROUP = '239.1.2.3'

interface Pod {
  readonly netns: string
  readonly hostname: string
  readonly address: string
}

/** Returns why the programs cannot run; `null` if they can. */
export function programsObstacle(): string | null {
  if (process.getuid?.() !== 0) return 'Avahi and D-Bus need root, to change to their users'
  if (['ddsperf', 'avahi-daemon', 'avahi-browse', 'iperf'].every((program) => isInstalled(program))) return null
  return `programs are missing; on Debian, as root: bash src/build/debian-packages.sh ${PACKAGES}`
}

/** Takes the paths of network namespaces. The first pod sends the streams, and all others receive them. */
export async function expectProgramsWork(namespaces: readonly string[]): Promise<void> {
  const pods = await Promise.all(namespaces.map(readPod))
  await expectCycloneDds(pods)
  await expectAvahi(pods)
  await expectIperf(pods)
}

async function readPod(netns: string, index: number): Promise<Pod> {
  const listing = await run(['nsenter', `--net=${netns}`, 'ip', '-4', '-brief', 'address', 'show', 'scope', 'global'])
  return { netns, hostname: `pod${index + 1}`, address: /(\S+)\/\d+/.exec(listing)![1]! }
}

/**
 * As in a container, the script has its own host name, /run and shared memory, so the network is its only path to other pods.
 * The shell stays process 1: a program that changes its user would not be killed with `unshare`.
 */
function startIn({ netns, hostname }: Pod, script: string) {
  const isolate = ['unshare', '--uts', '--ipc', '--pid', '--mount-proc', '--fork', '--kill-child']
  const prepare = `hostname ${hostname}; mount -t tmpfs tmpfs /run; mount -t tmpfs tmpfs /dev/shm`
  return startProgram(undefined, [
    'nsenter',
    `--net=${netns}`,
    ...isolate,
    'bash',
    '-ec',
    `${prepare}\n${script}\nexit`,
  ])
}

async function stopAll(programs: readonly ReturnType<typeof startIn>[]): Promise<void> {
  await Promise.all(programs.map((program) => program.stop('SIGKILL')))
}

async function expectCycloneDds([sender, ...receivers]: readonly Pod[]): Promise<void> {
  const subscribers = receivers.map((pod) => startIn(pod, 'ddsperf sub'))
  const publisher = startIn(sender!, 'ddsperf pub 100Hz size 1k')
  for (const subscriber of subscribers) {
    await expect.poll(() => subscriber.text, PATIENCE).toMatch(/size 1024 total ([2-9]\d\d|\d{4,}) lost 0 /)
    expect(subscriber.text).toMatch(new RegExp(`participant ${sender!.hostname}:\\d+: new`))
  }
  await stopAll([publisher, ...subscribers])
}

/** Each pod publishes a service, and finds the services and the addresses of all others. */
async function expectAvahi(pods: readonly Pod[]): Promise<void> {
  const script = `
    mkdir /run/dbus
    dbus-daemon --system --fork
    avahi-daemon --daemonize
    avahi-publish --service "web-of-$(hostname)" _http._tcp 80 &
    for _ in {1..60}; do
      avahi-browse --terminate --parsable _http._tcp
      avahi-resolve -4 --name ${pods.map(({ hostname }) => `${hostname}.local`).join(' ')}
      sleep 1
    done`
  const programs = pods.map((pod) => startIn(pod, script))
  for (const program of programs) {
    for (const { hostname, address } of pods) {
      await expect.poll(() => program.text, PATIENCE).toContain(`;IPv4;web-of-${hostname};`)
      await expect.poll(() => program.text, PATIENCE).toContain(`${hostname}.local\t${address}\n`)
    }
  }
  await stopAll(programs)
}

/** The default datagram is larger than the MTU of a pod. The first run may begin before the joins have taken effect. */
async function expectIperf([sender, ...receivers]: readonly Pod[]): Promise<void> {
  const servers = receivers.map((pod) => startIn(pod, `iperf --server --udp --bind ${IPERF_GROUP}`))
  const client = startIn(sender!, `for _ in {1..30}; do iperf --client ${IPERF_GROUP} --udp --time 2; sleep 1; done`)
  for (const server of servers) {
    await expect.poll(() => server.text, PATIENCE).toMatch(/ 0\/ *\d{3} \(0%\)/)
    expect(server.text).toContain(`connected with ${sender!.address} `)
  }
  await stopAll([client, ...servers])
}
