// The Tables view: the leases, the three tables that a host derives from them, and their changes.
import { formatSpan, pluralize } from '../../base/text.ts'
import type { History } from '../../model/api/history.ts'
import type { ClusterSnapshot, HostTables, LeaseRow } from '../cluster.ts'
import type { ClusterSource } from '../source.ts'
import { Card, Choice, Problem, Table } from './elements.tsx'
import { revisionOf, setHash, useAnswer, useHash } from './hooks.ts'

/** A kernel's tables can change without any change in the snapshot. */
const REFRESH_MS = 5000

const ORIGINS = {
  kernel: 'These tables are read from the kernel.',
  engine: 'The daemon keeps these rows in one table; Linux would use three.',
  cloud: 'These routes are in the cloud. The host sends all packets to its default gateway.',
}

/** By dataplane, what shows the next hops where `ip route` does not. */
const ROUTE_COMMANDS: Readonly<Record<string, string>> = { wireguard: 'wg show' }

export function TablesView({ source, cluster }: { source: ClusterSource; cluster: ClusterSnapshot }) {
  const hash = useHash()
  const names = cluster.hosts.filter(({ dataplane }) => dataplane !== '').map(({ name }) => name)
  const host = names.find((name) => name === hash.get('host')) ?? names[0] ?? ''
  const targets = subnetOwners(cluster).filter(([, owner]) => owner !== host)
  const [subnet, owner] = targets.find(([one]) => one === hash.get('subnet')) ?? targets[0] ?? []
  const [command = 'ip route'] = cluster.hosts.flatMap(({ dataplane }) => ROUTE_COMMANDS[dataplane] ?? [])
  const hasVteps = cluster.leases.some(({ mac }) => mac !== '')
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
        {subnet && (
          <Choice
            label="Mark the rows for"
            value={subnet}
            options={targets.map(([one, name]) => [one, `${one} (${name})`])}
            onChange={(subnet) => setHash({ subnet })}
          />
        )}
      </div>
      <Leases cluster={cluster} marked={owner} hasVteps={hasVteps} />
      <Problem text={problem} />
      {tables && <Lookups tables={tables} subnet={subnet} hasVteps={hasVteps} command={command} />}
      {tables && (hasVteps || tables.origin === 'cloud') && <div class="dim">{ORIGINS[tables.origin]}</div>}
      {tables && <Changes host={host} history={tables.history} />}
    </div>
  )
}

/** Includes both address families, and the subnet of a host whose lease is gone. */
function subnetOwners({ hosts, leases }: ClusterSnapshot): [subnet: string, host: string][] {
  const configured = hosts.flatMap(({ name, subnets }) => subnets.map((subnet) => [subnet, name] as const))
  return [...new Map([...configured, ...leases.map(({ subnet, host }) => [subnet, host] as const)])]
}

function Leases(props: { cluster: ClusterSnapshot; marked: string | undefined; hasVteps: boolean }) {
  const { leases, timeMs } = props.cluster
  const columns: Record<string, (lease: LeaseRow) => string> = {
    Host: ({ host }) => host,
    'Pod subnet': ({ subnet }) => subnet,
    ...(props.hasVteps && { 'Tunnel endpoint (VTEP) MAC': ({ mac }) => mac || 'none' }),
    'Public address': ({ publicIp }) => publicIp,
    ...(leases.some(({ expires }) => expires !== null) && {
      'Expires in': ({ expires }) => (expires === null ? 'no expiry known' : formatSpan(Date.parse(expires) - timeMs)),
    }),
  }
  return (
    <Card title="Leases: what each host announces in the store">
      <Table
        name="Leases"
        columns={Object.keys(columns)}
        empty="No host holds a lease."
        marked={leases.findIndex(({ host }) => host === props.marked)}
        rows={leases.map((lease) => Object.values(columns).map((cell) => cell(lease)))}
      />
    </Card>
  )
}

/** Each marked row is found by the result of the one before, so the marks end where a row is missing. */
function Lookups(props: { tables: HostTables; subnet: string | undefined; hasVteps: boolean; command: string }) {
  const { tables, subnet, hasVteps, command } = props
  const { routes, neighbours, fdb } = tables
  const route = routes.findIndex((row) => row.subnet === subnet)
  const via = routes[route]?.via
  const neighbour = neighbours.findIndex((row) => row.address === via)
  const mac = neighbours[neighbour]?.mac
  const entry = fdb.findIndex((row) => row.mac === mac)
  const missing = (key: string | undefined, index: number) => key && index < 0 && <p class="bad">✗ No row for {key}.</p>
  return (
    <div class="tables-lookups">
      <Card title="1. Which next hop?" about={tables.origin !== 'cloud' && <code>{command}</code>}>
        <Table
          name="Routes"
          columns={['Subnet', 'Next hop', 'Device']}
          rows={routes.map((row) => [row.subnet, row.via, row.device])}
          marked={route}
          empty="The table is empty."
        />
        {missing(subnet, route)}
      </Card>
      {hasVteps && (
        <>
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
        </>
      )}
    </div>
  )
}

function Changes({ host, history: { generations, forgotten } }: { host: string; history: History }) {
  const rows = generations.toReversed().map(({ time, generation, cause, changes, moreChanges }) => [
    time.slice(0, 19).replace('T', ' '),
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
        columns={['Time, UTC', 'Table generation', 'Cause', 'Peers']}
        rows={rows}
        empty="No change is recorded."
      />
      {forgotten > 0 && <p class="dim">No longer kept: {pluralize(forgotten, 'earlier generation')}.</p>}
    </Card>
  )
}
