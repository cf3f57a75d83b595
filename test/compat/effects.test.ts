// A command of this build leaves the files, devices, members and users that the same command of the last release leaves.
import { expect, test } from 'vitest'
import { STORE_DIRECTORY, storePaths } from '../../src/setup/etcd/layout.ts'
import { askEtcd } from '../support/compat/host-samples.ts'
import { OLDEST_PEER, programOf, requireRelease } from '../support/compat/releases.ts'
import { brokenPromises } from '../support/compat/upgrade-steps.ts'
import { linesOf } from '../support/host/own-namespace.ts'
import type { PrivateHost } from '../support/host/private-host.ts'
import { joinLineIn, twoPrivateHosts } from '../support/host/setup-steps.ts'
import { ROOT } from '../support/rules/source-tree.ts'

/** What exists after each step of the script. */
type Effects = Map<string, string[]>

/** etcd's own files are left out, and those that a daemon writes at a time of its choice. */
const LIST = `
find /etc /var/lib /run/flannel -ignore_readdir_race -path '*flannel*' \\
  ! -path '*/member/data/*' ! -name '.*.tmp' ! -name store-members.json -printf 'file %p %y %m %u\\n' 2>/dev/null || true
ip -brief link | sed -e 's/[@ ].*//' -e 's/^veth.*/veth/' -e 's/^/device /'`

const BACKUP = '/var/lib/flannelette.backup'
const MEMBER_FOLDER = '/var/lib/flannelette.member'

/** Random parts of names are replaced. */
async function inventory(first: PrivateHost, second: PrivateHost, hasStore: boolean): Promise<string[]> {
  const things: string[] = []
  for (const [name, host] of Object.entries({ first, second })) {
    things.push(...linesOf(await host.sh(LIST)).map((line) => `${line} on ${name}`))
  }
  if (hasStore) {
    const { members } = await askEtcd(first, 'member list')
    for (const { peerURLs, isLearner } of members) things.push(`${isLearner ? 'learner' : 'member'} ${peerURLs}`)
    for (const user of (await askEtcd(first, 'user list')).users) things.push(`user ${user}`)
  }
  return things.map((thing) => thing.replace(/10\.244\.\d+/g, 'SUBNET').replace(/[0-9a-f]{10,}/g, 'ID')).sort()
}

async function effectsOfScript(root: string): Promise<Effects> {
  const hosts = await twoPrivateHosts()
  const first = hosts[0].withProgram(programOf(root))
  const second = hosts[1].withProgram(programOf(root))
  const effects: Effects = new Map()
  let hasStore = true
  const record = async (line: string): Promise<void> => {
    effects.set(`${effects.size + 1}. ${line.split(' --token')[0]}`, await inventory(first, second, hasStore))
  }
  const start = async (host: PrivateHost, line: string) => {
    const started = await host.startNode(line)
    await record(line)
    return started
  }
  const run = async (host: PrivateHost, line: string): Promise<string> => {
    const { exitCode, stdout, stderr } = await host.command(line)
    expect(exitCode, `${line}: ${stderr}`).toBe(0)
    await record(line)
    return stdout
  }

  const init = await start(first, 'init')
  await start(second, joinLineIn(await run(first, 'invite db1')))
  await second.sh('ip netns add blue')
  await run(second, 'attach blue')
  await run(second, 'detach blue')
  await run(first, `backup ${BACKUP}`)
  await run(first, `add-member 192.0.2.2 ${MEMBER_FOLDER}`)
  await second.sh(`mv ${first.pathOf(MEMBER_FOLDER)} ${MEMBER_FOLDER}`)
  await start(second, `join --member ${MEMBER_FOLDER}`)
  await run(second, 'leave --yes')
  await run(first, 'remove-node db1 --yes')
  await init.interrupt()
  await first.sh(`rm -r ${STORE_DIRECTORY}`)
  await start(first, `init --restore ${BACKUP} --yes`)
  hasStore = false
  await run(first, 'leave --yes --force')
  await run(first, 'leave --yes --delete-store')
  return effects
}

test(`the commands have the effects of version ${OLDEST_PEER.version}`, async (context) => {
  const scripts = [effectsOfScript(requireRelease(context)), effectsOfScript(ROOT)] as const
  // The hosts of both end with this test, so neither script may still run then.
  await Promise.allSettled(scripts)
  const [promised, actual] = await Promise.all(scripts)
  const known = new Set([...promised.values()].flat())
  expect([...known]).toEqual(
    expect.arrayContaining([
      `file ${storePaths(STORE_DIRECTORY).caKey} f 600 root on first`,
      'device flannel.1 on second',
      'member https://192.0.2.2:2480',
      'user token-ID',
    ]),
  )
  for (const [step, things] of promised) {
    const existing = actual.get(step)!
    expect(brokenPromises(things, existing), step).toEqual([])
    // This build may create further things, but must not keep what the release has removed by this step.
    const kept = existing.filter((thing) => known.has(thing))
    expect(brokenPromises(kept, things), step).toEqual([])
  }
  expect([...actual.values()].at(-1)).toEqual([...promised.values()].at(-1))
})
