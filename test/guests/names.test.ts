// The name service on Debian's own kernel: first with only the modules of a small board, then with nf_tables.
import { expect, test } from 'vitest'
import { loadModules } from '../support/guests/guest.ts'
import { guestHost, STATE } from '../support/guests/guest-without-vxlan.ts'
import { bootedHost } from '../support/guests/guest-without-vxlan-tests.ts'
import { mustRunIn } from '../support/guests/place.ts'
import { flannelette } from '../support/lab/daemon-under-test.ts'

const POLL = { timeout: 200_000, interval: 500 }
const LEGACY = ['veth', 'iptable_filter', 'iptable_nat', 'xt_nat', 'xt_tcpudp']
const NF_TABLES = ['nf_tables', 'nft_chain_nat', 'nft_nat', 'nft_ct', 'nft_reject_inet']

/** The guest has no engine, so the files of an earlier run give the name `web` to a server in the namespace `pod`. */
const prepare = (server: string, prefix: string) => `
mount -t tmpfs tmpfs /var/lib; mkdir /var/lib/flannelette-names
echo '[{"name":"one","address":"${server}","isThisHost":true}]' >/var/lib/flannelette-names/nodes.json
echo '{"version":1,"hosts":{"${server}":{"web":{"isHeld":true}}}}' >/var/lib/flannelette-names/shared.json
mkdir /run/flannelette-names; echo '${prefix}.130 web.any.internal # 1' >/run/flannelette-names/hosts
ip netns add pod; ip link add port up type veth peer name eth0 netns pod; ip address add ${prefix}.129/25 dev port
ip -n pod address add ${prefix}.130/25 dev eth0; ip -n pod link set eth0 up; ip -n pod route add default via ${prefix}.129`

/** Serves the name itself, and prints the address that it resolves to and the client that it then sees. */
const VISIT = `
const resolver = new dns.promises.Resolver({ timeout: 30000, tries: 1 })
resolver.setServers([process.argv[1]])
const server = net.createServer((client) => client.end(client.remoteAddress, () => server.close())).listen(80, '0.0.0.0')
resolver.resolve4('web.any.internal').then(([host]) => net.connect({ host, port: 80 }).on('data', (seen) => console.log(host + ' ' + seen)))`

const host = guestHost('file', ['--iptables-forward-rules=false'])

test('names need dns: without nf_tables, and have a stable address with it', { timeout: 900_000 }, async (context) => {
  const { guest, overlay } = bootedHost(host, context)
  const prefix = overlay.replace(/\.0$/, '')
  const visit = (server: string) =>
    mustRunIn(guest, ['ip', 'netns', 'exec', 'pod', process.execPath, '--input-type=commonjs', '--eval', VISIT, server])
  const withNames = async (use: (log: string) => Promise<void>): Promise<void> => {
    const service = guest.start([
      'sh',
      '-c',
      'echo $$; exec "$@"',
      'sh',
      'env',
      `FLANNELETTE_STATE_DIR=${STATE}`,
      ...flannelette('names'),
    ])
    await expect.poll(() => service.output.stderr, POLL).toMatch(/serving the names|^flannelette: /m)
    await use(service.output.stderr)
    await mustRunIn(guest, ['kill', service.output.stdout.trim()])
    expect(await service.ended).toMatchObject({ exitCode: 0 })
  }
  await loadModules(guest, ...LEGACY)
  await mustRunIn(guest, ['sh', '-ec', `${prepare(overlay, prefix)}\nip -n pod link set lo up`])

  await withNames(async (log) => {
    expect(log).toContain('only to containers with that name server')
    expect(await visit(overlay)).toBe(`${prefix}.130 ${prefix}.130\n`)
  })
  expect(await mustRunIn(guest, ['iptables-legacy-save'])).not.toContain('FLANNELETTE-NAMES')

  await loadModules(guest, ...NF_TABLES)
  await withNames(async (log) => {
    expect(log).not.toContain('only to containers')
    expect(await visit('203.0.113.53')).toMatch(new RegExp(`^244\\S+ ${overlay}\n$`))
  })
})
