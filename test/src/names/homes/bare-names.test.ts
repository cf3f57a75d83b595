// Which bare names a container needs to have guarded, what they mean to it, and which addresses it may have got too early.
import { expect, test } from 'vitest'
import { containerOf } from '../../../../src/names/containers.ts'
import { BareNames, NO_GUARD } from '../../../../src/names/homes/bare-names.ts'
import { type ContainerPlan, inspected, replicaOf } from '../../../support/names/inspected.ts'

const [OWN, OTHER] = ['10.244.1.131', '10.244.1.132']
const running = (plan: ContainerPlan, address: string) => containerOf(inspected({ ...plan, address }, 1))
const stopped = (plan: ContainerPlan) => containerOf(inspected(plan, 0))
const appWith = (command = '') => running({ ...replicaOf('wiki', 'app'), command }, '10.244.1.130')
const APP = appWith()
const OWN_DB = running(replicaOf('wiki', 'db'), OWN)
const OTHER_DB = running(replicaOf('blog', 'db'), OTHER)
const nowhere = () => false

test.each([
  ['a project that is alone', [OWN_DB], [], [OWN]],
  ['two projects', [OTHER_DB, OWN_DB], ['db'], [OWN]],
  ['an own service that is stopped', [OTHER_DB, stopped(replicaOf('wiki', 'db'))], ['db'], []],
  ['no own service', [OTHER_DB], ['db'], []],
  ['another service that has yet to start', [stopped(replicaOf('blog', 'db')), OWN_DB], ['db'], [OWN]],
  ['a plain container beside the service', [running({ name: 'DB' }, OTHER), OWN_DB], ['db'], [OWN]],
  [
    'a name that the other project has chosen',
    [running({ ...replicaOf('blog', 'db'), name: 'db' }, OTHER)],
    [],
    [OTHER],
  ],
])('db with %s', (_title, others, names, addresses) => {
  const bare = new BareNames([APP, ...others], nowhere)
  expect(bare.guardOf(APP, NO_GUARD, [])).toMatchObject({ names, doubts: [] })
  expect(bare.resolve('db', APP).flatMap((found) => found.addresses)).toEqual(addresses)
})

test('a service on a private network has its address there', () => {
  const onPrivate = (address: string, alias: string) => ({
    network: 'wiki_default',
    addresses: [address],
    aliases: [alias],
  })
  const app = { ...APP, attachments: [...APP.attachments, onPrivate('172.18.0.2', 'app')] }
  const db = { ...OWN_DB, addresses: [], attachments: [onPrivate('172.18.0.3', 'db')] }
  expect(new BareNames([app, db, OTHER_DB], nowhere).resolve('db', app)).toEqual([
    { pid: 1, addresses: ['172.18.0.3'] },
  ])
})

test('a container of `compose run` belongs to the project, and a plain one to none', () => {
  const job = running({ name: 'job', labels: { project: 'wiki', service: 'app', oneoff: 'True' } }, '10.244.1.133')
  const plain = running({ name: 'plain' }, '10.244.1.134')
  const bare = new BareNames([job, plain, OWN_DB, OTHER_DB], nowhere)
  expect([job, plain].map((client) => bare.guardOf(client, NO_GUARD, []).names)).toEqual([['db'], []])
})

test.each([
  ['--store postgres://db:5432/app', [OWN]],
  ['', [null]],
  ['--data /var/db', [null]],
  ['db blog-db-1', [null]],
  ['blog-db-1', []],
  [`db ${OTHER}:5432`, []],
])('a client that has asked too early, with the command "%s"', (command, targets) => {
  const app = appWith(command)
  const bare = new BareNames([app, OWN_DB, OTHER_DB], nowhere)
  const detours = bare.detoursOf(app, bare.guardOf(app, NO_GUARD, ['db']))
  expect(detours).toEqual(targets.map((target) => ({ address: OTHER, target })))
})

test.each([
  ['db', OTHER],
  ['', null],
])("a client that keeps its server's old address does not reach the other project there: %j", (command, target) => {
  const app = appWith(command)
  const alone = new BareNames([app, OWN_DB], nowhere).guardOf(app, NO_GUARD, [])
  const swapped = [running(replicaOf('wiki', 'db'), OTHER), running(replicaOf('blog', 'db'), OWN)]
  const bare = new BareNames([app, ...swapped], nowhere)
  const guard = bare.guardOf(app, alone, [])
  expect(bare.detoursOf(app, guard)).toEqual([{ address: OWN, target }])
  const back = new BareNames([app, OWN_DB, OTHER_DB], nowhere)
  expect(back.guardOf(app, guard, []).doubts.map(({ address }) => address)).toEqual([OTHER])
})

test('an address is in doubt only for a project that has the service somewhere, and not for that service', () => {
  const doubts = (exists: (label: string) => boolean, client = APP) =>
    new BareNames([client, OTHER_DB], exists).guardOf(client, NO_GUARD, ['db']).doubts.length
  expect(doubts(nowhere)).toBe(0)
  expect(doubts((label) => label === 'db.wiki')).toBe(1)
  expect(doubts(nowhere, { ...APP, siblings: ['db'] })).toBe(1)
  expect(doubts(nowhere, OWN_DB)).toBe(0)
})

test('a doubt lasts until an unrelated container has the address, and an own name stays guarded', () => {
  const guard = new BareNames([APP, OWN_DB, OTHER_DB], nowhere).guardOf(APP, NO_GUARD, ['db'])
  const next = (...others: (typeof APP)[]) => new BareNames([APP, OWN_DB, ...others], nowhere).guardOf(APP, guard, [])
  expect(next(OTHER_DB)).toEqual(guard)
  expect(next()).toEqual(guard)
  expect(next(running({ name: 'web' }, OTHER))).toMatchObject({ names: ['db'], doubts: [] })
})
