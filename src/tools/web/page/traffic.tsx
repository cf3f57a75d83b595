// The Traffic view: throughput, packet rate and drops by reason, of one host or of all.

import { useState } from 'preact/hooks'
import { DROP_REASON_NAMES } from '../../../../dataplane/index.ts'
import type { ClusterSnapshot } from '../cluster.ts'
import { type Counter, ratesOf, type Sample, totalsOf } from '../traffic-rates.ts'
import { Chart } from './chart.tsx'
import { Button, Card, Choice, optionsOf, Table } from './elements.tsx'
import { setHash, useHash, useKeys } from './hooks.ts'
import { useTexts } from './language.tsx'

/** A healthy host with IPv6 has these drops: its kernel sends multicast to every device, also to a tunnel. So has a busy one. */
const ROUTINE_DROPS = ['link-local-or-multicast', 'kernel', 'standing-queue']

export function TrafficView({ cluster, samples }: { cluster: ClusterSnapshot; samples: readonly Sample[] }) {
  const { traffic: texts, terms } = useTexts()
  const [paused, setPaused] = useState<readonly Sample[] | null>(null)
  const togglePause = () => setPaused(paused === null ? samples : null)
  // A simulation sends single packets on a clock that jumps: it has no rates, and nothing to pause.
  const isRate = cluster.kind !== 'simulation'
  useKeys(isRate ? { p: togglePause } : {})
  const hash = useHash()
  const shown = paused ?? samples
  const names = [...new Set(shown.flatMap(({ totals }) => [...totals.keys()]))]
  if (names.length === 0) return <p>{texts.noCounters}</p>
  const host = names.find((name) => name === hash.get('traffic'))
  const unread = cluster.hosts.filter(({ dataplane, traffic }) => dataplane !== '' && traffic === null)
  return (
    <div class="stack">
      <div class="controls">
        <Choice
          label={terms.host}
          value={host ?? ''}
          options={cluster.kind === 'node' ? [['', texts.thisNode]] : [['', texts.allHosts], ...optionsOf(names)]}
          onChange={(traffic) => setHash({ traffic })}
        />
        {isRate && <Button text={terms.pause} shortcut="p" aria-pressed={paused !== null} onClick={togglePause} />}
        <p class="dim">
          {isRate ? texts.aboutRates : texts.aboutTotals}
          {unread.length > 0 && texts.notCounted(terms.list(unread.map(({ name }) => name)))}
        </p>
      </div>
      <Charts samples={shown} hosts={host === undefined ? names : [host]} isRate={isRate} />
    </div>
  )
}

function Charts({ samples, hosts, isRate }: { samples: readonly Sample[]; hosts: readonly string[]; isRate: boolean }) {
  const texts = useTexts().traffic
  const latest = samples.at(-1)!
  const seconds = samples.map(({ timeMs }) => (timeMs - latest.timeMs) / 1000)
  const line = (label: string, counter: Counter) => ({
    label,
    values: (isRate ? ratesOf : totalsOf)(samples, hosts, counter),
  })
  const lines = (counted: 'Bytes' | 'Packets') => {
    const factor = isRate && counted === 'Bytes' ? 8 : 1
    const sent = line(texts.sent, (totals) => totals[`sent${counted}`] * factor)
    return { seconds, series: [sent, line(texts.received, (totals) => totals[`received${counted}`] * factor)] }
  }
  const bytes = isRate ? texts.units.bitRate : texts.units.bytes
  const packets = isRate ? texts.units.packetRate : texts.units.packets
  const drops = dropsOf(latest, hosts)
  return (
    <>
      <div class="columns">
        <Chart kind="traffic" title={isRate ? texts.throughput : texts.volume} unit={bytes} {...lines('Bytes')} />
        <Chart kind="traffic" title={isRate ? texts.packetRate : texts.count} unit={packets} {...lines('Packets')} />
      </div>
      <div class="columns">
        {drops.length > 0 && (
          <Chart
            kind="failure"
            title={texts.drops}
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
  const { traffic: texts, engine } = useTexts()
  return (
    <Card title={texts.dropsTitle} about={texts.dropsAbout}>
      <Table
        name={texts.dropsByReason}
        columns={[texts.reason, texts.packets, texts.meaning]}
        empty={texts.noDrops}
        rows={drops.map(({ reason, total }) => [
          <b key={reason} class={ROUTINE_DROPS.includes(reason) ? '' : 'bad'}>
            {reason}
          </b>,
          total.toLocaleString('en'),
          reason === 'kernel' ? texts.kernelDrop : engine.trace.dropReasons[reason],
        ])}
      />
    </Card>
  )
}

function dropsOf(latest: Sample, hosts: readonly string[]) {
  return [...DROP_REASON_NAMES, 'kernel' as const].flatMap((reason) => {
    const counter: Counter = (totals) => totals.drops[reason] ?? 0
    const [total] = totalsOf([latest], hosts, counter)
    return total ? [{ reason, counter, total }] : []
  })
}
