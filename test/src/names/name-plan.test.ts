// The rules of names, as a table. The containers go through the reader of `inspect`.
import { expect, test } from 'vitest'
import { containerOf, usesOurNetwork } from '../../../src/names/containers.ts'
import type { NamedNode } from '../../../src/names/name-files.ts'
import { planNames } from '../../../src/names/name-plan.ts'
import { type ContainerPlan, inspected, replicaOf } from '../../support/names/inspected.ts'

const ONE = { name: 'one', address: '10.244.1.0', isThisHost: true }
const SUBNETS = ['10.244.1.0/24', 'fd00:1::/64']
const SHOP = replicaOf('shop', 'db')
const BLOG = replicaOf('blog', 'db')

interface Row {
  /** The first has the address 10.244.1.1, the second 10.244.1.2. */
  readonly containers: readonly (ContainerPlan & { isStopped?: true })[]
  readonly owners?: Record<string, string>
  /** By name without its domain, the numbers of the containers. */
  readonly served: Record<string, string>
  readonly refused?: RegExp[]
  /** Default: as before. */
  readonly ownersAfter?: Record<string, string>
}

function planOf({ containers, owners = {} }: Pick<Row, 'containers' | 'owners'>, nodes: NamedNode[] = [ONE]) {
  const read = containers
    .map((plan, index) => inspected({ address: `10.244.1.${index + 1}`, ...plan }, plan.isStopped ? 0 : 100 + index))
    .map(containerOf)
    .filter(usesOurNetwork)
  return planNames({ containers: read, nodes, owners: new Map(Object.entries(owners)), subnets: SUBNETS })
}

const ROWS: Record<string, Row> = {
  'a copy of a service, with all its labels': {
    containers: [SHOP, { ...SHOP, name: 'copy', aliases: [] }],
    served: { 'shop-db-1': '1', copy: '2', db: '1', 'db.shop': '1' },
    ownersAfter: { db: 'shop' },
  },
  'a replica that is starting, beside a healthy one': {
    containers: [
      { ...SHOP, health: 'starting' },
      { ...replicaOf('shop', 'db', 2), health: 'healthy' },
    ],
    served: { 'shop-db-1': '1', 'shop-db-2': '2', db: '2', 'db.shop': '2' },
    ownersAfter: { db: 'shop' },
  },
  'an unhealthy replica, beside a stopped one': {
    containers: [
      { ...SHOP, health: 'unhealthy' },
      { ...replicaOf('shop', 'db', 2), isStopped: true },
    ],
    served: { 'shop-db-1': '1', db: '1', 'db.shop': '1' },
    ownersAfter: { db: 'shop' },
  },
  'a plain container, in lower case': { containers: [{ name: 'Odd_1' }], served: { odd_1: '1' } },
  'a stopped container': { containers: [{ name: 'web', isStopped: true }], served: {} },
  'the replicas of a service': {
    containers: [SHOP, replicaOf('shop', 'db', 2)],
    served: { 'shop-db-1': '1', 'shop-db-2': '2', db: '1 2', 'db.shop': '1 2' },
    ownersAfter: { db: 'shop' },
  },
  'a service of two projects, of which the owner is stopped': {
    containers: [{ ...SHOP, isStopped: true }, BLOG],
    owners: { db: 'shop' },
    served: { 'blog-db-1': '2', 'db.blog': '2' },
    refused: [/^db.one.internal is not served, because it matches the containers shop-db-1, blog-db-1; Use SERVICE/],
  },
  'two projects that start together': {
    containers: [SHOP, BLOG],
    served: { 'shop-db-1': '1', 'db.shop': '1', 'blog-db-1': '2', 'db.blog': '2' },
    refused: [/matches the containers/],
    ownersAfter: { db: 'several projects' },
  },
  'a short name of a project that is gone': {
    containers: [BLOG],
    owners: { db: 'shop' },
    served: { 'blog-db-1': '1', 'db.blog': '1' },
    refused: [/belong to the project shop; .*`rm \/var\/lib\/flannelette-names\/owners\/db`/],
  },
  'a plain container with the short name of a project that is gone': {
    containers: [{ name: 'db' }],
    owners: { db: 'shop' },
    served: { db: '1' },
  },
  'a plain container with the short name of a running service': {
    containers: [SHOP, { name: 'db' }],
    owners: { db: 'shop' },
    served: { 'shop-db-1': '1', 'db.shop': '1', db: '2' },
    refused: [/is the name of a container, .* the service of shop-db-1/],
  },
  'a stopped container keeps its name from a service': {
    containers: [SHOP, { name: 'db', isStopped: true }],
    owners: { db: 'shop' },
    served: { 'shop-db-1': '1', 'db.shop': '1' },
    refused: [/is the name of a container/],
  },
  'container_name, which gets no owner': {
    containers: [{ ...SHOP, name: 'store' }],
    served: { store: '1', db: '1', 'db.shop': '1' },
    ownersAfter: { db: 'shop' },
  },
  'container_name that equals the service': {
    containers: [{ ...SHOP, name: 'db' }],
    served: { db: '1', 'db.shop': '1' },
    ownersAfter: { db: 'shop' },
  },
  "container_name that would take the short name from another project's service": {
    containers: [SHOP, { ...replicaOf('blog', 'sql'), name: 'db' }],
    owners: { db: 'shop', sql: 'blog' },
    served: { 'shop-db-1': '1', 'db.shop': '1', sql: '2', 'sql.blog': '2' },
    refused: [/^db.one.internal is not served/],
  },
  'container_name that 0.9.0 has recorded for a copy of the project': {
    containers: [{ ...SHOP, name: 'shop-db' }],
    owners: { 'shop-db': 'copy', db: 'shop' },
    served: { 'shop-db': '1', db: '1', 'db.shop': '1' },
  },
  'what 0.9.0 has recorded for names of containers': {
    containers: [{ ...SHOP, name: 'store' }],
    owners: { store: 'shop', '0123456789ab_shop-db-1': 'shop', db: 'shop', web: 'blog' },
    served: { store: '1', db: '1', 'db.shop': '1' },
    ownersAfter: { db: 'shop', web: 'blog' },
  },
  'the name that Compose uses while it recreates a container': {
    containers: [{ ...SHOP, name: '0123456789ab_shop-db-1' }],
    owners: { db: 'shop' },
    served: { '0123456789ab_shop-db-1': '1', db: '1', 'db.shop': '1' },
  },
  'an image of Compose, and the command run of both kinds of Compose': {
    containers: [
      { name: 'try', labels: { project: 'shop', service: 'db' } },
      { name: 'once', labels: { ...SHOP.labels, oneoff: 'True' } },
      { ...SHOP, name: 'shop_db_tmp42' },
    ],
    served: { try: '1', once: '2', shop_db_tmp42: '3' },
  },
  'names that differ in case': {
    containers: [{ name: 'DB' }, { name: 'db' }],
    served: {},
    refused: [/matches the containers DB, db/],
  },
  'names that are not one DNS label': {
    containers: [
      { name: 'db.shop' },
      { name: 'x'.repeat(64) },
      { ...replicaOf('a', 'x\n192.0.2.66 other'), name: 'odd' },
    ],
    served: { odd: '3' },
    refused: [/"db.shop" is not a DNS label/, /not a DNS label/, /^[ -~]+$/],
  },
  'a project that is not one DNS label': {
    containers: [{ ...replicaOf('a b', 'db'), name: 'odd' }],
    served: { odd: '1', db: '1' },
    refused: [/"a b"/],
    ownersAfter: { db: 'a%20b' },
  },
  'an address outside the subnet': {
    containers: [{ name: 'web', address: '172.18.0.2' }],
    served: {},
    refused: [/its address 172.18.0.2 is not in a subnet of this node/],
  },
  'two families, of which one address is foreign': {
    containers: [
      { name: 'both', ipv6Address: 'fd00:1::7' },
      { name: 'half', ipv6Address: 'fd00:2::7' },
    ],
    served: { both: '1 fd00:1::7', half: '2' },
  },
  'containers that share a network': {
    containers: [
      { name: 'vpn' },
      { name: 'app', networkMode: 'container:id-of-vpn' },
      { name: 'other', networkMode: 'container:elsewhere' },
      { name: 'plain', networkMode: 'host' },
    ],
    served: { vpn: '1' },
    refused: [/^the container app has no name, .*; Use a name of vpn\.$/],
  },
}

test.each(Object.entries(ROWS))('%s', (_name, row) => {
  const plan = planOf(row)
  const served: Record<string, string> = {}
  for (const { name, address } of plan.served) {
    const label = name.replace(/\.one\.internal$/, '')
    served[label] = [served[label], address.replace('10.244.1.', '')].filter(Boolean).join(' ')
  }
  expect(served).toEqual(row.served)
  expect(plan.refused.map(({ message, remedy }) => `${message}; ${remedy}`)).toEqual(
    (row.refused ?? []).map((pattern) => expect.stringMatching(pattern)),
  )
  expect(Object.fromEntries(plan.owners)).toEqual(row.ownersAfter ?? row.owners ?? {})
})

const node = (name: string, number: number, hasInvitation = false) => ({
  name,
  address: `10.244.${number}.0`,
  hasInvitation,
})

test.each<[string, NamedNode[], Record<string, string | null>, number]>([
  ['a peer', [node('two', 2)], { 'two.internal': '10.244.2.0' }, 0],
  ['a name of two peers', [node('two', 2), node('two', 3)], {}, 1],
  [
    'a name of two peers, of which one was invited',
    [node('two', 2), node('two', 3, true)],
    { 'two.internal': '10.244.3.0' },
    1,
  ],
  ['the name of this host', [node('one', 2, true)], {}, 1],
  ['a damaged list', [node('a/b', 2), { name: 'two', address: '10.244.2.0\nserver=x' }], {}, 0],
])('the domains with %s', (_name, peers, domains, refusals) => {
  const plan = planOf({ containers: [] }, [ONE, ...peers])
  expect(Object.fromEntries(plan.domains)).toEqual({ 'one.internal': null, ...domains })
  expect(plan.refused).toHaveLength(refusals)
})

test('a host without a name serves nothing, and keeps its owners', () => {
  const plan = planOf({ containers: [SHOP], owners: { web: 'blog' } }, [])
  expect(plan).toMatchObject({ served: [], owners: new Map([['web', 'blog']]) })
})

test('an empty project label names no project, so no owner is stored that would read as missing', () => {
  const containers = [containerOf(inspected({ ...replicaOf('', 'db'), name: 'one', address: '10.244.1.2' }, 1))!]
  const nodes = [{ name: 'host', address: '10.244.1.0', isThisHost: true }]
  expect(planNames({ containers, nodes, owners: new Map(), subnets: ['10.244.1.0/24'] }).owners.size).toBe(0)
})

test('a host claims the shared names of all its containers, and serves those of the running ones', () => {
  const containers = [
    SHOP,
    replicaOf('shop', 'db', 2),
    { ...BLOG, isStopped: true as const },
    { name: 'web' },
    { name: 'Web' },
    { name: 'my.app' },
  ]
  const { shared } = planOf({ containers }, [{ ...ONE, name: null }])
  expect([...shared.labels.keys()].sort()).toEqual(['blog-db-1', 'db.blog', 'db.shop', 'shop-db-1', 'shop-db-2', 'web'])
  expect(shared.served.map(({ name, address }) => `${name} ${address}`)).toEqual([
    'shop-db-1.any.internal 10.244.1.1',
    'shop-db-2.any.internal 10.244.1.2',
    'db.shop.any.internal 10.244.1.1',
    'db.shop.any.internal 10.244.1.2',
  ])
})

test('a host called "any" has no domain of its own', () => {
  const { served, domains } = planOf({ containers: [SHOP] }, [{ ...ONE, name: 'any' }])
  expect([served, [...domains]]).toEqual([[], []])
})

test('a shared label is as old as its oldest container, even a stopped one', () => {
  const containers = [
    containerOf(inspected({ ...replicaOf('shop', 'db', 1), createdAtMs: 2000 }, 1))!,
    containerOf(inspected({ ...replicaOf('shop', 'db', 2), createdAtMs: 1000 }, 0))!,
  ]
  const { labels } = planNames({ containers, nodes: [], owners: new Map(), subnets: SUBNETS }).shared
  expect(Object.fromEntries(labels)).toEqual({ 'shop-db-1': 2000, 'shop-db-2': 1000, 'db.shop': 1000 })
})
