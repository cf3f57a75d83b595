// The Tables view: the leases, the three tables that a host derives from them, and their changes.
import { formatSpan, pluralize } from '../../base/text.ts'
import type { ClusterSnapshot, HostTables } from '../../trace/cluster.ts'
import type { History } from '../../trace/history.ts'
import type { ClusterSource } from '../source.ts'
import { Card, Choice, Problem, Table } from './elements.tsx'
import { revisionOf, setHash, useAnswer, useHash } from './hooks.ts'

/** A kernel's tables can change without any change in the snapshot. */
const REFRESH_MS = 5000

const ORIGINS = {
  kernel: 'These tables are read from the kernel.',
  engine: 'The engine has one table. It is shown as the three of a kernel VTEP.',
}

export function TablesView({ source, cluster }: { source: ClusterSource; cluster: ClusterSnapshot }) {
  const hash = useHash()
  const names = cluster.hosts.filter(({ dataplane }) => dataplane !== '').map(({ name }) => name)
  const host = names.find((name) => name === hash.get('host')) ?? names[0] ?? ''
  const peers = cluster.leases.filter((lease) => lease.host !== host)
  const target = peers.find(({ subnet }) => subnet === hash.get('subnet')) ?? peers[0]
  const revision = revisionOf(cluster, Math.floor(cluster.timeMs / REFRESH_MS))
  const { value: tables, problem } = useAnswer(() => source.tables(host), host, revision)
  return (
    <div class="stack">
      <div class="controls">
        <Choice
          label="Host"
          value={host}
          options={names.map((name) => [name, name])}
          onChange={(host) => setHash({ host })}
        />
        {target && (
          <Choice
            label="Mark the rows for"
            value={target.subnet}
            options={peers.map(({ subnet, host }) => [subnet, `${subnet} (${host})`])}
            onChange={(subnet) => setHash({ subnet })}
          />
        )}
        <p class="dim">{tables && ORIGINS[tables.origin]}</p>
      </div>
      <Card title="Leases: what each host announces in the store">
        <Table
          name="Leases"
          columns={['Host', 'Pod subnet', 'VTEP MAC', 'Public address', 'Expires in']}
          empty="No host holds a lease."
          marked={target ? cluster.leases.indexOf(target) : -1}
          rows={cluster.leases.map(({ host, subnet, mac, publicIp, expires }) => [
            host,
            subnet,
            mac || '–',
            publicIp,
            expires === null ? '–' : formatSpan(Date.parse(expires) - cluster.timeMs),
          ])}
        />
      </Card>
      <Problem text={problem} />
      {tables && <Lookups tables={tables} subnet={target?.subnet} />}
      {tables && <Changes host={host} history={tables.history} />}
    </div>
  )
}

/** Each marked row is found by the result of the one before, so the marks end where a row is missing. */
function Lookups({ tables: { routes, neighbours, fdb }, subnet }: { tables: HostTables; subnet: string | undefined }) {
  const route = routes.findIndex((row) => row.subnet === subnet)
  const via = routes[route]?.via
  const neighbour = neighbours.findIndex((row) => row.address === via)
  const mac = neighbours[neighbour]?.mac
  const entry = fdb.findIndex((row) => row.mac === mac)
  const missing = (key: string | undefined, index: number) =>
    key &&
    index < 0 && (
      <p>
        <b>No row for {key}.</b>
      </p>
    )
  return (
    <div class="tables-lookups">
      <Card title="1. Which next hop?" about={<code>ip route</code>}>
        <Table
          name="Routes"
          columns={['Subnet', 'Next hop', 'Device']}
          rows={routes.map((row) => [row.subnet, row.via, row.device])}
          marked={route}
          empty="The table is empty."
        />
        {missing(subnet, route)}
      </Card>
      <Card title="2. What is its MAC?" about={<code>ip neigh</code>}>
        <Table
          name="Neighbours"
          columns={['Next hop', 'VTEP MAC']}
          rows={neighbours.map((row) => [row.address, row.mac])}
          marked={neighbour}
          empty="The table is empty."
        />
        {missing(via, neighbour)}
      </Card>
      <Card title="3. Where is that MAC?" about={<code>bridge fdb</code>}>
        <Table
          name="FDB"
          columns={['VTEP MAC', 'Public address']}
          rows={fdb.map((row) => [row.mac, row.destination])}
          marked={entry}
          empty="The table is empty."
        />
        {missing(mac, entry)}
      </Card>
    </div>
  )
}

function Changes({ host, history: { generations, forgotten } }: { host: string; history: History }) {
  const rows = generations.toReversed().map(({ time, generation, cause, changes, moreChanges }) => [
    time,
    generation,
    cause,
    <>
      {changes.map(({ kind, subnets, publicIp, detail }) => (
        <div key={`${kind} ${subnets}`}>
          <b class={kind === 'removed' ? 'bad' : 'good'}>{kind}</b> {subnets.join(' and ')} at {publicIp}
          {detail && `: ${detail}`}
        </div>
      ))}
      {moreChanges > 0 && `and ${pluralize(moreChanges, 'unlisted change')}`}
    </>,
  ])
  return (
    <Card title={`Changes on ${host}, the latest first`}>
      <Table
        name="Changes"
        columns={['Time', 'Generation', 'Cause', 'Peers']}
        rows={rows}
        empty="No change is recorded."
      />
      {forgotten > 0 && <p class="dim">No longer kept: {pluralize(forgotten, 'earlier generation')}.</p>}
    </Card>
  )
}
