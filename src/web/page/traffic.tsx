// The Traffic view: throughput, packet rate and drops by reason, of one host or of all.
import { useState } from 'preact/hooks'
import { DROP_REASON_NAMES, DROP_REASONS } from '../../../dataplane/index.ts'
import type { ClusterSnapshot } from '../cluster.ts'
import { type Counter, ratesOf, type Sample, totalsOf } from '../traffic-rates.ts'
import { Chart } from './chart.tsx'
import { Card, Choice, KeyHint, Table } from './elements.tsx'
import { setHash, useHash, useKeys } from './hooks.ts'

export function TrafficView({ cluster, samples }: { cluster: ClusterSnapshot; samples: readonly Sample[] }) {
  const [paused, setPaused] = useState<readonly Sample[] | null>(null)
  const togglePause = () => setPaused(paused === null ? samples : null)
  // A simulation sends single packets on a clock that jumps: it has no rates, and nothing to pause.
  const isRate = cluster.kind !== 'simulation'
  useKeys(isRate ? { p: togglePause } : {})
  const hash = useHash()
  const shown = paused ?? samples
  const names = [...new Set(shown.flatMap(({ totals }) => [...totals.keys()]))]
  if (names.length === 0) return <p>No host reports counters.</p>
  const host = names.find((name) => name === hash.get('traffic'))
  const unread = cluster.hosts.filter(({ dataplane, traffic }) => dataplane !== '' && traffic === null)
  return (
    <div class="stack">
      <div class="controls">
        <Choice
          label="Host"
          value={host ?? ''}
          options={
            cluster.kind === 'node'
              ? [['', 'this node']]
              : [['', 'all hosts'], ...names.map((name) => [name, name] as const)]
          }
          onChange={(traffic) => setHash({ traffic })}
        />
        {isRate && (
          <button type="button" aria-pressed={paused !== null} aria-keyshortcuts="p" onClick={togglePause}>
            Pause <KeyHint name="P" />
          </button>
        )}
        <p class="dim">
          {isRate
            ? 'Packets into and out of the tunnel, without outer headers.'
            : 'Running totals over simulated time, without outer headers.'}
          {unread.length > 0 && ` Not counted: ${unread.map(({ name }) => name).join(', ')}.`}
        </p>
      </div>
      <Charts samples={shown} hosts={host === undefined ? names : [host]} isRate={isRate} />
    </div>
  )
}

function Charts({ samples, hosts, isRate }: { samples: readonly Sample[]; hosts: readonly string[]; isRate: boolean }) {
  const latest = samples.at(-1)!
  const seconds = samples.map(({ timeMs }) => (timeMs - latest.timeMs) / 1000)
  const line = (label: string, counter: Counter) => ({
    label,
    values: (isRate ? ratesOf : totalsOf)(samples, hosts, counter),
  })
  const perByte = isRate ? 8 : 1
  const packets = isRate ? 'packets/s' : 'packets'
  const drops = dropsOf(latest, hosts)
  return (
    <>
      <div class="columns">
        <Chart
          kind="traffic"
          title={isRate ? 'Throughput' : 'Volume'}
          unit={isRate ? 'bit/s' : 'bytes'}
          seconds={seconds}
          series={[
            line('sent', (totals) => totals.sentBytes * perByte),
            line('received', (totals) => totals.receivedBytes * perByte),
          ]}
        />
        <Chart
          kind="traffic"
          title={isRate ? 'Packet rate' : 'Count'}
          unit={packets}
          seconds={seconds}
          series={[line('sent', (totals) => totals.sentPackets), line('received', (totals) => totals.receivedPackets)]}
        />
      </div>
      <div class="columns">
        {drops.length > 0 && (
          <Chart
            kind="failure"
            title="Drops"
            unit={packets}
            seconds={seconds}
            series={drops.map(({ reason, counter }) => line(reason, counter))}
          />
        )}
        <DropTable drops={drops} />
      </div>
    </>
  )
}

function DropTable({ drops }: { drops: ReturnType<typeof dropsOf> }) {
  return (
    <Card
      title="Drops since the start"
      about="Counted by the VTEPs. Losses in the underlay or in a firewall are not listed."
    >
      <Table
        name="Drops by reason"
        columns={['Reason', 'Packets', 'Meaning']}
        empty="No packet was dropped."
        rows={drops.map(({ reason, total }) => [
          <b key={reason} class="bad">
            {reason}
          </b>,
          total.toLocaleString('en'),
          reason === 'kernel' ? 'dropped by a kernel VTEP, which reports no reason' : DROP_REASONS[reason].about,
        ])}
      />
    </Card>
  )
}

/** Returns the reasons that have occurred on `hosts`. */
function dropsOf(latest: Sample, hosts: readonly string[]) {
  return [...DROP_REASON_NAMES, 'kernel' as const].flatMap((reason) => {
    const counter: Counter = (totals) => totals.drops[reason] ?? 0
    const [total] = totalsOf([latest], hosts, counter)
    return total ? [{ reason, counter, total }] : []
  })
}
