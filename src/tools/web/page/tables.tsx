// The Tables view: the leases, the three tables that a host derives from them, and their changes.

import { formatSpan } from '../../../base/text.ts'
import type { History } from '../../../model/api/history.ts'
import { type ClusterSnapshot, type HostTables, type LeaseRow, tunnelHolderOf } from '../cluster.ts'
import type { ViewProps } from '../source.ts'
import { wordFor } from '../texts/translation.ts'
import { Card, Choice, optionsOf, Table } from './elements.tsx'
import { revisionOf, setHash, useHash, useResponse } from './hooks.ts'
import { Reported, useTexts } from './language.tsx'
import { DAEMON_TABLE_COMMAND } from './map/terminal.ts'
import { Problem } from './problem.tsx'

/** A kernel's tables can change without any change in the snapshot. */
const REFRESH_MS = 5000

export function TablesView({ source, cluster }: ViewProps) {
  const { tables: texts, terms } = useTexts()
  const hash = useHash()
  const names = cluster.hosts.filter(({ dataplane }) => dataplane !== '').map(({ name }) => name)
  const host = names.find((name) => name === hash.get('host')) ?? names[0] ?? ''
  const targets = subnetOwners(cluster).filter(([, owner]) => owner !== host)
  const [subnet, owner] = targets.find(([one]) => one === hash.get('subnet')) ?? targets[0] ?? []
  const hasVteps = cluster.leases.some(({ mac }) => mac !== '')
  const revision = revisionOf(cluster, Math.floor(cluster.timeMs / REFRESH_MS))
  const { value: tables, problem } = useResponse(() => source.tables(host), host, revision)
  return (
    <div class="stack">
      <div class="controls">
        <Choice label={terms.host} value={host} options={optionsOf(names)} onChange={(host) => setHash({ host })} />
        {subnet && (
          <Choice
            label={texts.markRows}
            value={subnet}
            options={targets.map(([one, name]) => [one, `${one} (${name})`])}
            onChange={(subnet) => setHash({ subnet })}
          />
        )}
      </div>
      <Leases cluster={cluster} marked={owner} hasVteps={hasVteps} />
      <Problem text={problem} />
      {tables && <Lookups cluster={cluster} host={host} tables={tables} subnet={subnet} hasVteps={hasVteps} />}
      {tables && (hasVteps || tables.origin === 'cloud') && <div class="dim">{texts.origins[tables.origin]}</div>}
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
  const { tables: texts, terms } = useTexts()
  const { leases, timeMs } = props.cluster
  const columns: Record<string, (lease: LeaseRow) => string> = {
    [terms.host]: ({ host }) => host,
    [texts.podSubnet]: ({ subnet }) => subnet,
    ...(props.hasVteps && { [texts.endpointMac]: ({ mac }: LeaseRow) => mac || texts.noMac }),
    [terms.publicAddress]: ({ publicIp }) => publicIp,
    ...(leases.some(({ expires }) => expires !== null) && {
      [texts.expiresIn]: ({ expires }: LeaseRow) =>
        expires === null ? texts.noExpiry : formatSpan(Date.parse(expires) - timeMs),
    }),
  }
  return (
    <Card title={texts.leasesTitle}>
      <Table
        name={texts.leases}
        columns={Object.keys(columns)}
        empty={texts.noLeases}
        marked={leases.findIndex(({ host }) => host === props.marked)}
        rows={leases.map((lease) => Object.values(columns).map((cell) => cell(lease)))}
      />
    </Card>
  )
}

interface LookupsProps {
  readonly cluster: ClusterSnapshot
  readonly host: string
  readonly tables: HostTables
  readonly subnet: string | undefined
  readonly hasVteps: boolean
}

/** Each marked row is found by the result of the one before, so the marks end where a row is missing. */
function Lookups({ cluster: { hosts }, host, tables, subnet, hasVteps }: LookupsProps) {
  const { tables: texts, terms } = useTexts()
  const { routes, neighbours, fdb } = tables
  const holder = hosts.filter(({ name }) => name === host).map(tunnelHolderOf)[0] ?? 'kernel'
  const commandFor = (ofKernel: string) => <code>{holder === 'kernel' ? ofKernel : DAEMON_TABLE_COMMAND}</code>
  const route = routes.findIndex((row) => row.subnet === subnet)
  // A route whose next hop is the other host itself needs no VTEP.
  const isDirect = hasVteps && hosts.some(({ addresses }) => addresses.includes(routes[route]?.via ?? ''))
  const via = isDirect ? undefined : routes[route]?.via
  const routeCommand = subnet?.includes(':') ? 'ip -6 route' : 'ip route'
  const neighbour = neighbours.findIndex((row) => row.address === via)
  const mac = neighbours[neighbour]?.mac
  const entry = fdb.findIndex((row) => row.mac === mac)
  const missing = (key: string | undefined, index: number) =>
    key && index < 0 && <p class="bad">✗ {texts.noRow(key)}</p>
  return (
    <div class="tables-lookups row">
      <Card
        title={texts.whichHop}
        about={tables.origin !== 'cloud' && (isDirect ? <code>{routeCommand}</code> : commandFor(routeCommand))}
      >
        <Table
          name={texts.routes}
          columns={[terms.subnet, texts.nextHop, texts.device]}
          rows={routes.map((row) => [row.subnet, row.via, row.device])}
          marked={route}
          empty={texts.empty}
        />
        {missing(subnet, route)}
        {isDirect && <p>{texts.direct}</p>}
      </Card>
      {hasVteps && (
        <>
          <Card title={texts.whichMac} about={commandFor('ip neigh')}>
            <Table
              name={texts.neighbours}
              columns={[texts.nextHop, terms.vtepMac]}
              rows={neighbours.map((row) => [row.address, row.mac])}
              marked={neighbour}
              empty={texts.empty}
            />
            {missing(via, neighbour)}
          </Card>
          <Card title={texts.whereMac} about={commandFor('bridge fdb')}>
            <Table
              name="FDB"
              columns={[terms.vtepMac, terms.publicAddress]}
              rows={fdb.map((row) => [row.mac, row.destination])}
              marked={entry}
              empty={texts.empty}
            />
            {missing(mac, entry)}
          </Card>
        </>
      )}
    </div>
  )
}

function Changes({ host, history: { generations, forgotten } }: { host: string; history: History }) {
  const { tables: texts, terms } = useTexts()
  const rows = generations.toReversed().map(({ time, generation, cause, changes, moreChanges }) => [
    time.slice(0, 19).replace('T', ' '),
    generation,
    <Reported key="cause" text={wordFor(texts.phrases, cause)} />,
    <>
      {changes.map(({ kind, subnets, publicIp, detail }) => (
        <div key={`${kind} ${subnets}`}>
          <b class={kind === 'removed' ? 'bad' : 'good'}>{texts.kinds[kind]}</b> {texts.peer(subnets, publicIp)}
          {detail && <Reported text={terms.labelled('', wordFor(texts.phrases, detail))} />}
        </div>
      ))}
      {moreChanges > 0 && texts.unlisted(moreChanges)}
    </>,
  ])
  return (
    <Card title={texts.changesOn(host)}>
      <Table
        name={texts.changes}
        columns={[texts.time, texts.generation, texts.cause, texts.peers]}
        rows={rows}
        empty={texts.noChanges}
      />
      {forgotten > 0 && <p class="dim">{texts.forgotten(forgotten)}</p>}
    </Card>
  )
}
