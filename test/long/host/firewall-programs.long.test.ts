// Daemons, `doctor` and `why` on hosts whose firewall programs are old, missing or broken, or whose rules Docker wrote.
import { existsSync, symlinkSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { commandsOfSteps, runSteps } from '../../support/commands/remedy-steps.ts'
import { execIn, ip, ownNamespace } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { findingsIn } from '../../support/lab/ask-in-host.ts'
import {
  CONFIG,
  daemonArguments,
  flannelette,
  type Host,
  RunningDaemon,
  readyDaemon,
  startDaemon,
  twoHosts,
  writeConfig,
} from '../../support/lab/daemon-under-test.ts'
import { USER_LIMIT } from '../../support/lab/lab-user.ts'

function pathOf(program: string): string {
  return process.env
    .PATH!.split(':')
    .map((folder) => `${folder}/${program}`)
    .find(existsSync)!
}

/** Returns the start of an argument vector that puts these shell scripts first in PATH. */
function withScripts(scripts: Readonly<Record<string, string>>): string[] {
  const directory = temporaryDirectory()
  for (const [name, text] of Object.entries(scripts)) {
    writeFileSync(`${directory}/${name}`, `#!/bin/sh\n${text}\n`, { mode: 0o755 })
  }
  return ['env', `PATH=${directory}:${process.env.PATH}`]
}

async function masqueradingDaemon(host: Host, start: readonly string[]): Promise<RunningDaemon> {
  const daemon = new RunningDaemon(host, [...start, ...daemonArguments(host, ['--ip-masq', '--on-exit', 'remove'])])
  await daemon.ready(0)
  expect(daemon.warnings).toEqual([])
  return daemon
}

async function doctorOn({ namespace, stateDirectory, subnetFile }: Host, start: readonly string[] = []) {
  const argv = flannelette('doctor', '--state-dir', stateDirectory, '--subnet-file', subnetFile, '-o', 'json')
  const { exitCode, stdout } = await attempt([...start, ...argv], { namespace, timeoutMs: 60_000 })
  return { exitCode, ...findingsIn(JSON.parse(stdout)) }
}

test('an iptables that refuses seconds after -w writes and removes the rules', async () => {
  const [host] = twoHosts()
  const old = withScripts({
    iptables: `case "$*" in -V) echo iptables v1.4.21; exit;; *"-w 5"*) echo "Bad argument 5" >&2; exit 2;; esac; exec iptables-legacy "$@"`,
    'iptables-restore': `case "$*" in *--wait*|*-w*) echo "unrecognized option" >&2; exit 1;; esac; exec iptables-legacy-restore "$@"`,
  })
  const daemon = await masqueradingDaemon(host, old)
  expect(execIn(host.namespace, 'iptables-legacy-save')).toMatch(/FLANNEL-POSTRTG .* -j MASQUERADE\n/)
  expect((await daemon.end('SIGTERM')).exitCode).toBe(0)
  expect(execIn(host.namespace, 'iptables-legacy-save')).not.toContain('FLANNEL')
})

test('an nft without comments on tables and without --terse writes and lists the rules', async () => {
  const [host] = twoHosts()
  writeConfig(host.store, { ...CONFIG, EnableNFTables: true })
  const nft = pathOf('nft')
  const old = withScripts({
    nft: `case "$*" in
      --version) echo "nftables v0.9.3 (Topsy)";;
      *--terse*) echo "nft: unrecognized option '--terse'" >&2; exit 1;;
      *"-f -") text=$(cat); case "$text" in *comment*) echo "Error: syntax error, unexpected comment" >&2; exit 1;; esac
        echo "$text" | ${nft} "$@";;
      *) exec ${nft} "$@";;
    esac`,
  })
  await masqueradingDaemon(host, old)
  expect(execIn(host.namespace, 'nft', 'list', 'table', 'ip', 'flannel-ipv4')).toContain('masquerade')
  const { findings } = await doctorOn(host, old)
  expect(findings.find(({ check }) => check === 'pods-outside')).toMatchObject({ severity: 'ok' })
})

test('a host with nft and no iptables gets its rules from nft', async () => {
  const [host] = twoHosts()
  const directory = temporaryDirectory()
  for (const program of ['ip', 'bridge', 'nft', 'setpriv']) symlinkSync(pathOf(program), `${directory}/${program}`)
  const daemon = await masqueradingDaemon(host, ['env', `PATH=${directory}`])
  expect(execIn(host.namespace, 'nft', 'list', 'table', 'ip', 'flannel-ipv4')).toContain('masquerade')
  await daemon.end('SIGTERM')
  expect(execIn(host.namespace, 'nft', 'list', 'tables')).toBe('')
})

test('a firewall program that crashes or cannot list is named with its remedy, and no check of the firewall passes', async () => {
  const [host] = twoHosts()
  await readyDaemon(host, 0)
  execIn(host.namespace, 'iptables-legacy', '-S')
  const nft = pathOf('nft')
  for (const [program, script, cause] of [
    ['nft', 'kill -SEGV $$', 'crashed .SIGSEGV.\\. Use a current nft'],
    [
      'nft',
      `case "$*" in *json*) echo '{"nftables": [';; *) exec ${nft} "$@";; esac`,
      'not a complete ruleset\\. Use a current nft',
    ],
    ['iptables-legacy-save', 'exit 0', 'lists no table.*Use a current iptables'],
  ] as const) {
    const { exitCode, findings } = await doctorOn(host, withScripts({ [program]: script }))
    const unreadable = { severity: 'unseen', message: expect.stringMatching(cause) }
    const ofFirewall = findings.filter(({ check }) => /^(firewall-port|forward-policy|pods-masqueraded)$/.test(check))
    expect(ofFirewall).toMatchObject([unreadable, unreadable, unreadable])
    expect(exitCode).toBe(1)
  }
})

/** Adds a bridge with that address, and a container on it; returns the namespace of the container. */
function addContainer({ namespace }: Host, bridge: string, gateway: string, address: string, length: number): string {
  const container = ownNamespace()
  for (const command of [
    `link add ${bridge} mtu 1450 up type bridge`,
    `address add ${gateway}/${length} dev ${bridge}`,
    `link add veth0 mtu 1450 master ${bridge} up type veth peer name eth0 mtu 1450 netns ${container}`,
  ])
    ip('-n', namespace, ...command.split(' '))
  for (const command of [
    'link set eth0 up',
    `address add ${address}/${length} dev eth0`,
    `route add default via ${gateway}`,
  ]) {
    ip('-n', container, ...command.split(' '))
  }
  return container
}

/** Returns two hosts with daemons, and the addresses in the subnet of the first. */
async function twoNodes() {
  const [host, peer] = twoHosts()
  const daemon = startDaemon(host)
  const other = startDaemon(peer)
  await Promise.all([daemon.ready(1), other.ready(1)])
  const addressOf = (number: number) => daemon.overlayAddress.replace(/\d+$/, String(number))
  const answers = async (address: string, from = other.overlayAddress) =>
    (await attempt(['ping', '-c1', '-W1', '-I', from, address], peer)).exitCode === 0
  return { host, peer, daemon, other, addressOf, answers }
}

test("doctor, why and the log give the same commands for Docker's drops, which admit peers and not the LAN", async () => {
  const { host, peer, daemon, other, addressOf, answers } = await twoNodes()
  const container = addressOf(7)
  addContainer(host, 'docker0', addressOf(1), container, 24)
  const shell = (line: string) => execIn(host.namespace, 'sh', '-ec', line)
  shell(`iptables -t raw -A PREROUTING -d ${container} ! -i docker0 -j DROP; iptables -P FORWARD DROP
    iptables -N DOCKER; iptables -A DOCKER ! -i docker0 -o docker0 -j DROP; iptables -I FORWARD -j DOCKER
    iptables -N DOCKER-USER; iptables -I FORWARD -j DOCKER-USER`)
  await daemon.end('SIGTERM')
  const restarted = await readyDaemon(host, 1)
  expect(await answers(container)).toBe(false)

  const { errors } = await doctorOn(host)
  const ofDocker = { check: 'forward-policy', message: expect.stringContaining('a rule of Docker') }
  expect(errors).toMatchObject([ofDocker, ofDocker])
  const remote = other.overlayAddress.replace(/\d+$/, '2')
  const why = await attempt(flannelette('why', remote, container, '--state-dir', host.stateDirectory, '--json'), {
    ...host,
    ...USER_LIMIT,
  })
  for (const finding of errors) {
    for (const command of commandsOfSteps(finding)) {
      expect(why.stdout).toContain(command)
      await expect.poll(() => restarted.output).toContain(command)
    }
    await runSteps(finding, shell)
  }
  await expect.poll(() => answers(container), { timeout: 20_000 }).toBe(true)
  expect((await doctorOn(host)).errors).toEqual([])
  ip('-n', peer.namespace, 'route', 'add', container, 'via', host.address)
  for (const from of [peer.address, other.overlayAddress]) expect(await answers(container, from)).toBe(false)
})

test('a bridge of Podman with the upper half of the subnet works, and doctor is quiet', async () => {
  const { host, addressOf, answers } = await twoNodes()
  addContainer(host, 'podman1', addressOf(129), addressOf(130), 25)
  await expect.poll(() => answers(addressOf(130)), { timeout: 20_000 }).toBe(true)
  const { findings } = await doctorOn(host)
  const ofPods = findings.filter(({ check }) =>
    /^(route-lookup|forward-policy|bridge-address|subnet-twice)$/.test(check),
  )
  expect(ofPods.map(({ severity }) => severity)).toEqual(['ok', 'ok', 'ok', 'ok'])
})
