// What the commands say when the hub is renamed or removed, in two homes whose boards have the same private address.
import { readFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { commandsOfSteps, runSteps } from '../../support/commands/remedy-steps.ts'
import { execIn, ip } from '../../support/host/own-namespace.ts'
import { PrivateHost } from '../../support/host/private-host.ts'
import { joinLineIn, OPTIONS_FILE } from '../../support/host/setup-steps.ts'
import { untilAnswered } from '../../support/lab/answered.ts'
import { type HostName, makeHomes } from '../../support/lab/homes.ts'

const PATIENTLY = { timeout: 120_000, interval: 500 }
const MANUAL = readFileSync(new URL('../../../docs/two-homes.md', import.meta.url), 'utf8')
const SET_HUB = /^ *flannelette (network set Backend\.Hub=vps.*)$/m.exec(MANUAL)![1]!

const setName = (host: PrivateHost, name: string) =>
  host.sh(
    `touch ${OPTIONS_FILE}; sed -i /^FLANNELETTE_OPTS/d ${OPTIONS_FILE}; echo 'FLANNELETTE_OPTS="--host-name ${name}"' >>${OPTIONS_FILE}`,
  )
const readStatus = async (host: PrivateHost) => JSON.parse(await host.sh('cat /var/lib/flannelette/status.json'))

async function say(host: PrivateHost, line: string): Promise<string> {
  const { stdout, stderr, exitCode } = await host.command(line)
  return `${stdout} ${stderr} exit ${exitCode}`.replace(/\s+/g, ' ')
}

test('a renamed hub is named as the cause, and the steps of doctor connect the homes again', {
  timeout: 900_000,
}, async () => {
  const namespaces = makeHomes()
  const prepare = async (name: HostName) => {
    const host = await PrivateHost.inNamespace(namespaces[name])
    onTestFinished(async () => void (await host.sh('ip link delete flannel-wg || true')))
    await host.sh(`echo ${name} | md5sum | cut -c1-32 >/etc/machine-id`)
    await setName(host, name)
    return host
  }
  const vps = await prepare('vps')
  const anna = await prepare('anna')
  const bert = await prepare('bert')
  // As with DS-Lite, the line of one home loses larger packets and fragments, and sends no ICMP error.
  const limit = 'ip protocol udp ip length > 1460 drop; ip frag-off & 0x3fff != 0 drop'
  execIn(namespaces.b, 'nft', `table ip line { chain in { type filter hook prerouting priority -450; ${limit}; }; }`)
  const init = await vps.startNode('init --backend wireguard')
  execIn(
    namespaces.vps,
    'nft',
    'table inet wall { chain through { type filter hook forward priority 0; policy drop; }; }',
  )
  expect(await say(vps, SET_HUB)).toMatch(/exit 0$/)
  expect(await say(vps, 'doctor')).toContain('this host is the hub, and must forward')
  execIn(namespaces.vps, 'nft', 'delete table inet wall')
  for (const board of [anna, bert]) await board.startNode(joinLineIn(init.output.stdout))
  const { overlayAddress, mtu } = (await readStatus(bert)).node
  await untilAnswered(namespaces.anna, overlayAddress, PATIENTLY.timeout)
  await anna.sh(`ping -c1 -w20 -Mdo -s${mtu - 28} ${overlayAddress}`)

  expect.soft(await say(vps, 'ping 192.168.1.10')).toMatch(/2 nodes have the address.*(anna.*bert|bert.*anna)/)
  expect.soft(await say(vps, 'add-member 192.168.1.10 /run/member')).toMatch(/behind NAT.*exit 2$/)
  expect.soft(await say(vps, 'network set Backend.ListenPort=51900 --dry-run')).not.toContain('Open it there')

  await init.interrupt()
  await setName(vps, 'server')
  const renamed = await vps.startNode('init')
  expect.soft(renamed.output.stderr).toMatch(/hub vps.*network set Backend\.Hub=192\.0\.2\.1/s)
  const codes = async () => (await readStatus(anna)).conditions.map(({ code }: { code: string }) => code)
  await expect.poll(codes, PATIENTLY).toContain('hub-unknown')
  const cure = 'flannelette network set Backend.Hub=server'
  for (const line of ['doctor', 'doctor --peers', 'ping bert']) {
    const words = await say(anna, line)
    expect.soft(words).toMatch(/next: [^>]*Backend\.Hub=server.*exit 1$/)
    expect.soft(words).not.toMatch(/remove the address|Check that 192\.168/)
  }
  const { findings } = JSON.parse((await vps.command('doctor --json')).stdout)
  const errors = findings.filter(({ severity }: { severity: string }) => severity === 'error')
  expect(errors).toMatchObject([{ check: 'wireguard-hub' }])
  expect(commandsOfSteps(errors[0])).toEqual([cure])
  await runSteps(errors[0], (line) => vps.command(line.replace('flannelette ', '')))
  await untilAnswered(namespaces.anna, overlayAddress, PATIENTLY.timeout)

  // The server cannot probe the private address of a board that is offline.
  ip('-n', namespaces.b, 'link', 'set', 'to-bert', 'nomaster')
  const offline = await say(vps, 'ping bert')
  expect.soft(offline).toMatch(/next: The peer seems to be behind NAT.*exit 1$/)

  await vps.command('network set Backend.Hub=bert')
  expect.soft(await say(vps, 'remove-node bert --yes')).toMatch(/is the hub of the network.*Backend\.Hub=NODE.*--force/)
  expect.soft(await say(vps, 'nodes')).toContain('bert')
  expect.soft(await say(vps, 'remove-node bert --yes --force')).toContain('freed')
})
