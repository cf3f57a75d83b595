// The name server changes no other name, and takes no port from another program. glibc's resolver is the referee.
// @module-tag root
// @module-tag daemon
// @module-tag dnsmasq
import { readFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { endProcesses, identify } from '../../../src/host/process.ts'
import { runSteps } from '../../support/commands/remedy-steps.ts'
import { ownNamespace } from '../../support/host/own-namespace.ts'
import { twoPrivateHosts } from '../../support/host/setup-steps.ts'
import { lookUp } from '../../support/names/look-up.ts'
import { NAMES_POLL, NamedNode, storeWith } from '../../support/names/named-node.ts'
import {
  askScript,
  QUESTIONS,
  resolvConfOf,
  SEARCH_LINE,
  SITE_SERVERS,
  type SiteServer,
  startSiteServers,
} from '../../support/names/site-servers.ts'

/** Makes a container on a bridge of the node, and resolves with a function that asks from there with a given resolv.conf. */
async function connectContainer(node: NamedNode): Promise<(resolvConf: string, names: string[]) => Promise<string>> {
  const holder = node.engine.run({ name: 'client', address: node.addressAt(2) }, ownNamespace()).process!.pid
  const inside = `nsenter --net=/proc/${holder}/ns/net`
  await expect.poll(() => readFileSync(`/proc/${holder}/comm`, 'utf8')).toBe('sleep\n')
  await node.machine.sh(`ip link add pods up type bridge; ip address add ${node.addressAt(1)}/24 dev pods
    ip link add port master pods up type veth peer name eth0 netns ${holder}
    ${inside} sh -ec 'ip address add ${node.addressAt(2)}/24 dev eth0; ip link set eth0 up
      ip route add default via ${node.addressAt(1)}'
    echo 'hosts: dns' >/run/nsswitch.conf`)
  return (resolvConf, names) =>
    node.machine.sh(`export conf=$(mktemp -p /run); echo '${resolvConf}' >$conf
      ${inside} unshare --mount sh -e <<'END'
mount --bind $conf /etc/resolv.conf; mount --bind /run/nsswitch.conf /etc/nsswitch.conf
${askScript(names)}
END`)
}

test('a container gets the same responses with the name server as without, however the host resolves', async () => {
  const [machine, site] = await twoPrivateHosts()
  await startSiteServers(site.namespace)
  await site.sh('ip route add default via 192.0.2.1; sysctl -qw net.ipv4.icmp_ratelimit=0')
  const node = await new NamedNode(machine, 'one').start(storeWith({ Type: 'vxlan' }), 'docker')
  const ask = await connectContainer(node)
  await node.startNames()
  const ours = `${SEARCH_LINE}\nnameserver ${node.address}`
  const compare = async (servers: SiteServer[], names = QUESTIONS): Promise<string> => {
    const [without, withOurs] = await Promise.all([ask(resolvConfOf(servers), names), ask(ours, names)])
    expect(withOurs, servers.join(', ')).toBe(without)
    return withOurs
  }
  const compareFor = async (path: string, servers: SiteServer[], names?: string[]): Promise<string> => {
    await machine.sh(`echo '${resolvConfOf(servers)}' >${path}`)
    return compare(servers, names)
  }

  const ofVpn = await compareFor('/etc/resolv.conf', ['vpn', 'router'])
  expect(ofVpn).toContain('wiki.corp.test 203.0.113.1\n')
  expect(ofVpn).toMatch(/^many.test( \S+){40}$/m)

  await machine.sh('ln -sf /run/resolv.conf /etc/resolv.conf')
  const ofRouter = await compareFor('/run/resolv.conf', ['router', 'vpn'])
  expect(ofRouter).toContain('printer 192.0.2.60\n')
  expect(ofRouter).toContain('wiki.corp.test\n')
  expect(await compareFor('/run/resolv.conf', ['closed', 'refusing', 'vpn'])).toBe(ofVpn)
  expect(await compareFor('/run/resolv.conf', ['silent', 'vpn'], ['split.test'])).toBe('split.test 203.0.113.2\n')

  await machine.sh(`printf 'nameserver %s\\n' ${node.address} ${SITE_SERVERS.vpn} >/run/resolv.conf`)
  expect(await compare(['vpn']), 'a host that uses the name server itself').toBe(ofVpn)
  await machine.sh(`mkdir /etc/docker; echo '{"dns":["${SITE_SERVERS.router}"]}' >/etc/docker/daemon.json`)
  expect(await compare(['router']), "the servers of Docker's options").toBe(ofRouter)

  await machine.sh(`ip address del ${node.address}/32 dev flannel.1; ip address add ${node.address}/32 dev lo`)
  expect(await compare(['router']), 'the address on another device').toBe(ofRouter)
})

test("the name server leaves port 53 to the host's DNS server, until the commands of doctor have moved that", async () => {
  const [machine, lan] = await twoPrivateHosts()
  const node = await new NamedNode(machine, 'one').start(storeWith({ Type: 'vxlan' }), 'docker')
  const web = node.engine.run({ name: 'web', address: node.addressAt(2) })
  await machine.sh("printf 'no-resolv\\npid-file=/run/house.pid\\nhost-record=tv.test,192.0.2.70' >/etc/house.conf")
  let house: ReturnType<typeof identify> = null
  const stopHouse = () => endProcesses(house === null ? [] : [house], NAMES_POLL.timeout)
  onTestFinished(stopHouse)
  const startHouse = async (): Promise<void> => {
    house = identify(Number(await machine.sh('dnsmasq -C /etc/house.conf; cat /run/house.pid')))
    expect(await lookUp(lan.namespace, '192.0.2.1', ['tv.test'])).toEqual({ 'tv.test': '192.0.2.70' })
  }
  await startHouse()
  const refused = await (await node.startNames()).ended
  expect(refused).toMatchObject({ exitCode: 1, stderr: expect.stringContaining(`dnsmasq (process ${house!.pid})`) })

  // At a boot, the name server may come first.
  await stopHouse()
  expect((await node.startNames()).isRunning).toBe(false)
  expect(await node.findings('name-server')).toMatchObject([{ severity: 'error' }])
  await startHouse()

  const [finding] = await node.findings('name-server')
  expect(finding).toMatchObject({ severity: 'error', message: expect.stringMatching(/^dnsmasq .* port 53/) })
  await runSteps(finding, (line) => machine.sh(line.replace('flannelette names', 'true')))
  await stopHouse()
  await startHouse()
  await node.startNames()
  await expect.poll(() => node.resolve('web.one'), NAMES_POLL).toBe(web.plan.address)
  await stopHouse()
  await startHouse()
})

test('peers get their queries from the pod network, and a node without names may use the server of a peer', async () => {
  const store = storeWith({ Type: 'vxlan', DirectRouting: true })
  const machines = await twoPrivateHosts()
  const one = await new NamedNode(machines[0], 'one').start(store, 'docker')
  const two = await new NamedNode(machines[1], 'two').start(store, 'docker')
  const web = two.engine.run({ name: 'web', address: two.addressAt(2) })
  const [service] = await Promise.all([one.startNames(), two.startNames()])
  await two.machine.sh('ip rule add priority 1 lookup local; ip rule del priority 0')
  await two.machine.sh('ip rule add priority 0 from 192.0.2.1 blackhole')
  await expect.poll(() => one.resolve('web.two'), NAMES_POLL).toBe(web.plan.address)

  await two.machine.sh('ip rule del priority 0')
  await service.interrupt()
  one.engine.run({ name: 'client', address: one.addressAt(2), nameServer: two.address }, one.machine.namespace)
  expect(await one.findings('name-server')).toMatchObject([{ severity: 'ok' }])
})

test('the backend extension has names once a device has the first address of the subnet', async () => {
  const [machine] = await twoPrivateHosts()
  const node = await new NamedNode(machine, 'one').start(
    storeWith({ Type: 'extension' }),
    'docker',
    '--allow-extension',
  )
  const web = node.engine.run({ name: 'web', address: node.addressAt(2) })
  expect(await (await node.startNames()).ended).toMatchObject({ exitCode: 2 })
  await machine.sh(`ip link add own0 up type bridge; ip address add ${node.address}/32 dev own0`)
  await node.startNames()
  await expect.poll(() => node.resolve('web.one'), NAMES_POLL).toBe(web.plan.address)
  expect(await node.findings('name-server')).toMatchObject([{ severity: 'ok' }])
})
