// The frame of the page: it follows the cluster, and shows one view of it under a row of tabs.
import './page.css'
import './views.css'
import type { ComponentChildren } from 'preact'
import { useEffect, useLayoutEffect, useState } from 'preact/hooks'
import type { ClusterSnapshot } from '../cluster.ts'
import type { ClusterSource } from '../source.ts'
import { type Sample, withSample } from '../traffic-rates.ts'
import { KeyHint, Problem } from './elements.tsx'
import { setHash, useHash, useKeys } from './hooks.ts'
import { JourneyView } from './journey/journey-view.tsx'
import { LanguageSwitch, TranslationNote, useTexts } from './language.tsx'
import { TablesView } from './tables.tsx'
import { TopologyView } from './topology.tsx'
import { TrafficView } from './traffic.tsx'
import { WhyView } from './why.tsx'

const VIEWS = [
  { id: 'journey', View: JourneyView },
  { id: 'why', View: WhyView },
  { id: 'tables', View: TablesView },
  { id: 'traffic', View: TrafficView },
  { id: 'topology', View: TopologyView },
] as const

/** `sidebar` stands in an `aside` beside every view. Its headings start at h2, those of a view at h3. */
export function App({ source, sidebar }: { source: ClusterSource; sidebar?: ComponentChildren }) {
  const { cluster, samples, problem } = useCluster(source)
  const { frame } = useTexts()
  const hash = useHash()
  const selected = Math.max(
    0,
    VIEWS.findIndex(({ id }) => id === hash.get('view')),
  )
  const { id, View } = VIEWS[selected]!
  return (
    <>
      <header class="app-header">
        <h1>
          flannelette{' '}
          {cluster && (
            <small>
              {cluster.kind === 'simulation' ? frame.simulation : `${frame.kinds[cluster.kind]} ${cluster.name}`}
            </small>
          )}
        </h1>
        <Tabs selected={selected} />
        <DisplaySettings />
      </header>
      <div class="app-body">
        {sidebar && (
          <aside class="app-sidebar" aria-label={frame.controlsLabel}>
            {sidebar}
          </aside>
        )}
        <main class="app-main">
          <Problem text={problem} />
          <div id="view" role="tabpanel" aria-labelledby={`tab-${id}`}>
            <h2 class="app-question">{frame.views[id].question}</h2>
            {cluster && <View source={source} cluster={cluster} samples={samples} />}
            {!cluster && !problem && <p class="dim">{frame.reading}</p>}
          </div>
          <TranslationNote />
        </main>
      </div>
    </>
  )
}

/** Collects samples in every view, so that the charts have a past when they are opened. */
function useCluster(source: ClusterSource) {
  const [state, setState] = useState<{ cluster?: ClusterSnapshot; samples: readonly Sample[]; problem?: string }>({
    samples: [],
  })
  useEffect(
    () =>
      source.watchCluster({
        onValue: (cluster) =>
          setState(({ samples }) => ({ cluster, samples: source.samples ?? withSample(samples, cluster) })),
        onProblem: (problem) => setState((before) => ({ ...before, problem })),
      }),
    [source],
  )
  return state
}

/** Follows the tabs pattern of the ARIA Authoring Practices. */
function Tabs({ selected }: { selected: number }) {
  const { frame } = useTexts()
  useKeys(Object.fromEntries(VIEWS.map(({ id }, index) => [index + 1, () => setHash({ view: id })])))
  const onKeyDown = (event: KeyboardEvent) => {
    const index = { ArrowLeft: selected - 1, ArrowRight: selected + 1, Home: 0, End: -1 }[event.key]
    if (index === undefined || event.altKey) return
    event.preventDefault()
    event.stopPropagation()
    const { id } = VIEWS.at(index % VIEWS.length)!
    setHash({ view: id })
    document.getElementById(`tab-${id}`)!.focus()
  }
  // A click leaves no focus on the tab, so that the arrow keys go to the view afterwards.
  return (
    <div class="app-tabs" role="tablist" aria-label={frame.viewsLabel} onKeyDown={onKeyDown}>
      {VIEWS.map(({ id }, index) => (
        <button
          key={id}
          id={`tab-${id}`}
          class="app-tab"
          type="button"
          role="tab"
          aria-controls="view"
          aria-selected={index === selected}
          aria-keyshortcuts={`${index + 1}`}
          tabIndex={index === selected ? 0 : -1}
          onClick={(event) => {
            setHash({ view: id })
            if (event.detail > 0) event.currentTarget.blur()
          }}
        >
          {frame.views[id].title} <KeyHint name={index + 1} />
        </button>
      ))}
    </div>
  )
}

function DisplaySettings() {
  const { frame } = useTexts()
  const [system] = useState(() => matchMedia('(prefers-color-scheme: dark)'))
  const [isDark, setDark] = useState(system.matches)
  const [isLarge, setLarge] = useState(false)
  useLayoutEffect(() => {
    system.onchange = () => setDark(system.matches)
    document.documentElement.dataset.theme = isDark ? 'dark' : 'light'
    document.documentElement.dataset.size = isLarge ? 'large' : 'normal'
  }, [system, isDark, isLarge])
  return (
    <div class="controls app-display">
      <Toggle label={frame.largeText} shortcut="l" isOn={isLarge} onChange={setLarge} />
      <Toggle label={frame.dark} shortcut="d" isOn={isDark} onChange={setDark} />
      <LanguageSwitch />
    </div>
  )
}

function Toggle(props: { label: string; shortcut: string; isOn: boolean; onChange(isOn: boolean): void }) {
  const toggle = () => props.onChange(!props.isOn)
  useKeys({ [props.shortcut]: toggle })
  return (
    <button type="button" aria-pressed={props.isOn} aria-keyshortcuts={props.shortcut} onClick={toggle}>
      {props.label} <KeyHint name={props.shortcut.toUpperCase()} />
    </button>
  )
}
