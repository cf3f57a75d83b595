// The view Leases. Each scene has the store above the hosts, what passes between them, and a close-up of what changes.
import './lease-picture.css'
import type { ComponentChildren } from 'preact'
import { memoizeLast } from '../../../base/memoize.ts'
import { shellCommand } from '../../../base/shell-command.ts'
import { useHash } from '../../../tools/web/page/hooks.ts'
import { Prose, useTexts } from '../../../tools/web/page/language.tsx'
import { boxId } from '../../../tools/web/page/picture/box.ts'
import { HostPicture } from '../../../tools/web/page/picture/host-picture.tsx'
import { PartBox } from '../../../tools/web/page/picture/part-box.tsx'
import { goTo } from '../../../tools/web/page/places.ts'
import { DEFAULT_SCENARIO } from '../../simulation/scenario.ts'
import { Guide } from './guide.tsx'
import {
  CHAPTERS,
  type Chapter,
  CONFIG_TEXT,
  RENEW_MARGIN_HOURS,
  type Scene,
  type SceneHost,
  STORE_PREFIX,
  type StoreCall,
  tellLeaseStory,
} from './lease-story.ts'

/** With the seed of the playground, host1 and host2 have the same MACs here as on the map. */
const leaseStory = memoizeLast(() => tellLeaseStory(DEFAULT_SCENARIO.seed))

type Change = 'added' | 'removed' | 'kept'

const ARROWS: Record<StoreCall, string> = { read: '↓', watch: '↓', write: '↑', renew: '↑', unanswered: '✗' }

function LeasePicture({ chapter }: { chapter: Chapter }) {
  const { picture } = useTexts().leases
  const scene = leaseStory()[chapter]
  const before = leaseStory()[CHAPTERS[CHAPTERS.indexOf(chapter) - 1] ?? chapter]
  // The key starts the animations again.
  return (
    <section key={chapter} class="lease-picture stack" aria-label={picture.label}>
      <div class="lease-world">
        <Store scene={scene} before={before} />
        <div class="lease-hosts">
          {scene.hosts.map((host, index) => (
            <Host key={host.name} host={host} before={before.hosts[index]!} />
          ))}
        </div>
        <Pings scene={scene} />
      </div>
      <CloseUp chapter={chapter} scene={scene} before={before} />
    </section>
  )
}

function Store({ scene, before }: { scene: Scene; before: Scene }) {
  const { picture } = useTexts().leases
  const isAway = scene.hosts.every(({ call }) => call === 'unanswered')
  return (
    <div class="lease-store" data-away={isAway}>
      <p class="lease-title split-row">
        <strong>{isAway ? picture.storeAway : picture.store}</strong>
        <span class="dim">{picture.clock(scene.hours)}</span>
      </p>
      {compared(before.leases, scene.leases, ({ key }) => key).map(([lease, change]) => (
        <Row key={lease.key} change={change}>
          <code class="lease-subnet">{lease.subnet}</code>
          <code>{lease.publicIp}</code>
          <code class="lease-mac">{lease.mac}</code>
          <span class="lease-life">
            <span aria-hidden="true" style={{ '--hours': change === 'removed' ? 0 : lease.hoursLeft }} />
            {change === 'removed' ? picture.expired : picture.hoursLeft(lease.hoursLeft)}
          </span>
        </Row>
      ))}
    </div>
  )
}

function Host({ host, before }: { host: SceneHost; before: SceneHost }) {
  const { picture } = useTexts().leases
  const routes = compared(before.rows.routes, host.rows.routes, ({ subnet }) => subnet)
  const { name, address, isOff } = host
  const title = routes.length > 0 ? picture.knows : picture.knowsNothing
  return (
    <div class="lease-column column" data-off={isOff}>
      <div class="lease-wire" data-arrow={host.call && ARROWS[host.call]} data-off={host.isOff}>
        {host.call && (
          <span>
            <span aria-hidden="true">{ARROWS[host.call]}</span> {picture.calls[host.call]}
          </span>
        )}
      </div>
      <HostPicture plan={{ name, pods: [], parts: [] }} shape={isOff ? 'apart' : 'wired'} badge={isOff && picture.off}>
        {!isOff && (
          <PartBox box={{ id: boxId(name, 'route'), kind: 'table', title }}>
            {routes.map(([{ subnet }, change]) => (
              <Row key={subnet} change={change}>
                <code>{subnet}</code>
              </Row>
            ))}
          </PartBox>
        )}
        <PartBox box={{ id: boxId(name, 'nic'), kind: 'nic', title: 'eth0', values: [address] }} />
      </HostPicture>
    </div>
  )
}

function Pings({ scene }: { scene: Scene }) {
  const { picture } = useTexts().leases
  return (
    <ul class="lease-pings">
      {scene.pings.map(({ from, to, isAnswered }, index) => (
        // Each line ends below the host of its pod: the first below host2, the second below host3.
        <li key={to} class={isAnswered ? 'row good' : 'row bad'} style={{ '--hosts': index + 2 }}>
          {from} <span class="lease-track" data-answered={isAnswered} /> {to}
          <strong>{isAnswered ? `✓ ${picture.answered}` : `✗ ${picture.unanswered}`}</strong>
        </li>
      ))}
    </ul>
  )
}

function CloseUp({ chapter, scene, before }: { chapter: Chapter; scene: Scene; before: Scene }) {
  const { picture } = useTexts().leases
  const newcomer = scene.hosts.at(-1)!
  const get = (key: string) => shellCommand('etcdctl', 'get', key)
  if (chapter === 'config')
    return <Listing title={picture.config} command={get(`${STORE_PREFIX}/config`)} text={CONFIG_TEXT} />
  if (chapter === 'lease') {
    const { key, value } = scene.leases.find(({ host }) => host === newcomer.name)!
    return <Listing title={picture.lease} command={get(key)} text={value} />
  }
  if (chapter === 'file') {
    return <Listing title={picture.file} command="cat /run/flannel/subnet.env" text={newcomer.subnetFile!} />
  }
  const earlier = rowTexts(before.hosts[0]!)
  const now = rowTexts(scene.hosts[0]!)
  return (
    <div class="lease-close-up stack">
      <strong>{picture.tables}</strong>
      {(['route', 'arp', 'fdb'] as const).map((table) => (
        <div key={table}>
          <p class="lease-title split-row">
            {picture[table]} <code class="dim">$ {TABLE_COMMANDS[table]}</code>
          </p>
          {compared(earlier[table], now[table], (text) => text).map(([text, change]) => (
            <Row key={text} change={change}>
              <code>{text}</code>
            </Row>
          ))}
        </div>
      ))}
    </div>
  )
}

const TABLE_COMMANDS = { route: 'ip route', arp: 'ip neigh', fdb: 'bridge fdb' }

function rowTexts({ rows }: SceneHost) {
  return {
    route: rows.routes.map(({ subnet, via }) => `${subnet} via ${via}`),
    arp: rows.neighbours.map(({ address, mac }) => `${address} lladdr ${mac}`),
    fdb: rows.fdb.map(({ mac, destination }) => `${mac} dst ${destination}`),
  }
}

function Listing({ title, command, text }: { title: string; command: string; text: string }) {
  return (
    <div class="lease-close-up stack">
      <strong>{title}</strong>
      <code class="dim">$ {command}</code>
      <pre>{text}</pre>
    </div>
  )
}

function Row({ change, children }: { change: Change; children: ComponentChildren }) {
  const { picture } = useTexts().leases
  return (
    <div class="lease-row" data-change={change}>
      {change !== 'kept' && <span class="visually-hidden">{picture[change]}</span>}
      {children}
    </div>
  )
}

/** Returns the present items, and behind them those that are gone. */
function compared<T>(before: readonly T[], now: readonly T[], keyOf: (item: T) => string): [T, Change][] {
  const isIn = (items: readonly T[], item: T) => items.some((other) => keyOf(other) === keyOf(item))
  return [
    ...now.map((item): [T, Change] => [item, isIn(before, item) ? 'kept' : 'added']),
    ...before.filter((item) => !isIn(now, item)).map((item): [T, Change] => [item, 'removed']),
  ]
}

export function LeasesView() {
  const chapter = CHAPTERS[Number(useHash().get('step')) - 1] ?? CHAPTERS[0]
  const turn = (index: number) => goTo({ step: `${index + 1}` })
  const { subnet, hoursLeft } = leaseStory().lease.leases.find(({ host }) => host === 'host3')!
  const { leases } = useTexts()
  const chapters = leases.chapters({ subnet, lifeHours: hoursLeft, marginHours: RENEW_MARGIN_HOURS })
  const titles = CHAPTERS.map((name) => chapters[name].title)
  return (
    <Guide titles={titles} index={CHAPTERS.indexOf(chapter)} picture={<LeasePicture chapter={chapter} />} onTurn={turn}>
      <p>
        <Prose text={chapters[chapter].text} />
      </p>
      <p class="dim">{leases.isExample}</p>
    </Guide>
  )
}
