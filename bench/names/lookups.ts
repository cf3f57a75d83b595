// How much the table of the name service slows a lookup of another name: a container, and its host, ask a server on the LAN.
// That server is a dnsmasq which has the answer, so a real lookup takes longer, and loses a smaller share.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { replaceTable } from '../../src/host/firewall/nftables.ts'
import { NAMES_TABLE } from '../../src/host/firewall/verdict/name-service.ts'
import { readHostFacts } from '../../src/names/rules/host-settings.ts'
import { namesTable } from '../../src/names/rules/nft-rules.ts'
import { summary } from '../rounds.ts'

export const SERVER = '198.51.100.53'
const NAME = 'registry.packages.example.org'
export const PLACE = { address: '10.244.1.0', subnets: ['10.244.1.0/24'], networks: ['10.244.0.0/16'] }
const NO_NAMES_TABLE = replaceTable('inet', NAMES_TABLE, '')
/** Single rounds vary by more than the effect. */
const PAIRS = 41
const LOOKUPS = 2000

/** The host masquerades, as any host of an engine does. */
export const PREPARE = `
for name in lan pod; do ip netns add $name; ip -n $name link set lo up; done
ip link add uplink up type veth peer name eth0 netns lan; ip address add 198.51.100.1/24 dev uplink
ip -n lan address add ${SERVER}/24 dev eth0; ip -n lan link set eth0 up
ip link add docker-flannel up type bridge; ip address add 10.244.1.129/25 dev docker-flannel
ip link add port master docker-flannel up type veth peer name eth0 netns pod
ip -n pod address add 10.244.1.130/25 dev eth0; ip -n pod link set eth0 up; ip -n pod route add default via 10.244.1.129
nft 'table ip engine { chain out { type nat hook postrouting priority 100; ip saddr 10.244.1.0/24 masquerade; }; }'
echo 1 >/proc/sys/net/ipv4/ip_forward; echo 1 >/proc/sys/net/netfilter/nf_conntrack_udp_timeout`

/** For each line of its input, prints the microseconds of a lookup. Each has a new socket, as with the resolver of a libc. */
const CLIENT = `
const resolver = new dns.promises.Resolver()
resolver.setServers(['${SERVER}'])
readline.createInterface(process.stdin).on('line', async () => {
  const startMs = performance.now()
  for (let count = 0; count < ${LOOKUPS}; count++) await resolver.resolve4('${NAME}')
  console.log((1000 * (performance.now() - startMs)) / ${LOOKUPS})
})`

async function compare(place: string, enter: readonly string[]): Promise<void> {
  const client = spawn('env', [...enter, process.execPath, '--input-type=commonjs', '--eval', CLIENT])
  const timeWith = async (script: string): Promise<number> => {
    execFileSync('nft', ['-f', '-'], { input: script })
    client.stdin.write('\n')
    return Number(String((await once(client.stdout, 'data'))[0]))
  }
  const scripts = [NO_NAMES_TABLE, replaceTable('inet', NAMES_TABLE, namesTable(PLACE, readHostFacts(), 1))]
  await timeWith(NO_NAMES_TABLE)
  const pairs: number[][] = []
  for (let pair = 0; pair < PAIRS; pair++) {
    const times = [0, 0]
    for (const index of pair % 2 === 0 ? [0, 1] : [1, 0]) times[index] = await timeWith(scripts[index]!)
    pairs.push(times)
  }
  client.stdin.end()
  const ratios = summary(pairs.map(([without, withRules]) => withRules! / without!))
  console.log(`a lookup from ${place}: ${ratios} of ${summary(pairs.map(([without]) => without!))} µs`)
}

/** Changes the network namespace of this process. */
export async function measureLookups(): Promise<void> {
  execFileSync('sh', ['-ec', PREPARE])
  const options = [
    '--keep-in-foreground',
    '--conf-file=/dev/null',
    '--no-resolv',
    '--pid-file=',
    `--host-record=${NAME},192.0.2.7`,
  ]
  const server = spawn('ip', ['netns', 'exec', 'lan', 'dnsmasq', ...options], { stdio: 'inherit' })
  try {
    await pause(1000)
    await compare('a container', ['ip', 'netns', 'exec', 'pod'])
    await compare('the host', [])
  } finally {
    server.kill()
  }
}
