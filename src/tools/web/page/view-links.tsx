// Links from a thing to the views that explain it. In the playground those views have no tabs.

import type { Texts } from '../texts/languages.ts'
import { Button } from './elements.tsx'
import { useTexts } from './language.tsx'
import { goTo } from './places.ts'

export type ViewName = keyof Texts['frame']['views']

/** The link may disappear with its view, so the focus moves to the new one. `values` are further keys of the URL hash. */
export function openView(view: ViewName, values: Readonly<Record<string, string>> = {}): void {
  goTo({ view, ...values })
  const panel = document.getElementById('view')!
  panel.focus({ preventScroll: true })
  if (panel.getBoundingClientRect().top < 0) panel.scrollIntoView()
}

/** Scrolls to the view if the controls stand above or below it, as on a phone. */
export function revealView(): void {
  const view = document.querySelector('main')!
  if (view.offsetWidth === document.body.offsetWidth) view.scrollIntoView()
}

/** `host` is the host that Tables opens with. */
export function ViewLinks({ views, host }: { views: readonly ViewName[]; host?: string }) {
  const { frame } = useTexts()
  return (
    <p class="view-links text-row">
      <span class="dim">{frame.lookCloser}</span>
      {views.map((view) => (
        <Button
          key={view}
          text={frame.views[view].title}
          class="link"
          data-view={view}
          title={frame.views[view].question}
          onClick={() => openView(view, host === undefined ? {} : { host })}
        />
      ))}
    </p>
  )
}
