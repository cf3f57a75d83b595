// A command of this build leaves the files, devices, members and users that the same command of a release leaves.
import { expect, test } from 'vitest'
import { STORE_DIRECTORY, storePaths } from '../../src/setup/store/etcd/layout.ts'
import { askEtcd } from '../support/compat/host-samples.ts'
import { programOf, RELEASE_0_4_1, requireBuild, withLastRelease } from '../support/compat/releases.ts'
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
/** Before 0.5.0, `leave` fails if `init` or `join` removes this file during its read. A second `leave` finishes the work. */
const OLD_RACE = /ENOENT: .*\.foreground'/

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
    const result = await host.command(line)
    const { exitCode, stdout, stderr } =
      root !== ROOT && OLD_RACE.test(result.stderr) ? await host.command(line) : result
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

/** This build runs the script once for all releases. */
let effectsOfThisBuild: Promise<Effects> | undefined

test.for(withLastRelease(RELEASE_0_4_1))(
  'the commands have the effects of version $version',
  async (release, context) => {
    const root = requireBuild(release, context)
    effectsOfThisBuild ??= effectsOfScript(ROOT)
    const scripts = [effectsOfScript(root), effectsOfThisBuild] as const
    // The hosts of both end with this test, and the next one needs the result of this build.
    await Promise.allSettled(scripts)
    const [promised, actual] = await Promise.all(scripts)
    const known = new Set([...promised.values()].flat())
    expect([...known]).toEqual(
      expect.arrayContaining([
        `file ${storePaths(STORE_DIRECTORY).caKey} f 600 root on first`,
        'device flannel.1 on second',
        'member https://192.0.2.2:2480',
        'user join',
      ]),
    )
    // This build may keep further files, if it removes them in the end.
    const isCompared = (thing: string): boolean => known.has(thing) || !thing.startsWith('file ')
    for (const [step, things] of promised) expect(actual.get(step)!.filter(isCompared), step).toEqual(things)
    expect([...actual.values()].at(-1)).toEqual([...promised.values()].at(-1))
  },
)
