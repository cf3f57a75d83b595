// A first host and a joined one, each with Docker and ufw, while nothing happens. The test runner runs this file, because it
// provides the hosts, and removes them. With another build, both networks run at the same time.
import { copyFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'vitest'
import { temporaryDirectory } from '../../test/support/host/temporary-directory.ts'
import { MANAGER_ROOTS, Switch, startDocker } from '../../test/support/package/container-host.ts'
import { packDeb } from '../../test/support/package/release.ts'
import { JOIN_LINE } from '../../test/support/package/web-container.ts'
import { ROOT } from '../../test/support/rules/source-tree.ts'
import { type ProcessUsage, readServices } from './services.ts'

/** The keeper watches a new address closely for a minute. */
const SETTLE_MS = 90_000
const MINUTES = 2

type Usage = ReadonlyMap<string, ProcessUsage>

async function startNetwork(build: string) {
  const shared = temporaryDirectory()
  copyFileSync(await packDeb(build), `${shared}/flannelette.deb`)
  const lan = new Switch()
  lan.serveOutside()
  const boot = async (number: number) => {
    const host = await lan.boot(number, MANAGER_ROOTS[13], shared)
    await host.run('ufw --force enable')
    await startDocker(host)
    await host.run('dpkg --install flannelette.deb')
    return host
  }
  const [first, joined] = await Promise.all([boot(1), boot(2)])
  const join = JOIN_LINE.exec(await first.run('flannelette init --engine docker'))![0]
  await joined.run(`${join} --engine docker`)
  return [
    { title: `first host of ${build}`, machine: first },
    { title: `joined host of ${build}`, machine: joined },
  ]
}

function tableOf(title: string, before: Usage, after: Usage): string {
  const rows = [...after].map(([pid, { name, pssMiB, cpuMs, wakeUps }]) => {
    const earlier = before.get(pid) ?? { cpuMs: 0, wakeUps: 0 }
    return { name, figures: [pssMiB, (cpuMs - earlier.cpuMs) / MINUTES, (wakeUps - earlier.wakeUps) / MINUTES] }
  })
  const sums = [0, 1, 2].map((column) => rows.reduce((sum, { figures }) => sum + figures[column]!, 0))
  const lines = [...rows, { name: 'all', figures: sums }].map(
    ({ name, figures }) => `| ${[name, ...figures.map(Math.round)].join(' | ')} |`,
  )
  return [`| ${title} | PSS, MiB | CPU, ms a minute | wake-ups a minute |`, '|---|---|---|---|', ...lines].join('\n')
}

test('idle hosts', async () => {
  const builds = [ROOT, process.env.FLANNELETTE_TEST_BUILD ?? []].flat()
  const hosts = (await Promise.all(builds.map(startNetwork))).flat()
  const readAll = () => hosts.map(({ machine }) => readServices(machine.pathOf('/proc')))
  await pause(SETTLE_MS)
  const before = readAll()
  await pause(MINUTES * 60_000)
  const tables = readAll().map((after, index) => tableOf(hosts[index]!.title, before[index]!, after))
  console.log(tables.join('\n\n'))
})
