// Starts the playground: the views of the web page over a simulated cluster, with controls beside them.

import { render } from 'preact'
import { useLayoutEffect, useMemo } from 'preact/hooks'
import { App } from '../../tools/web/page/app.tsx'
import { setHash } from '../../tools/web/page/hooks.ts'
import { useTexts, WithLanguage } from '../../tools/web/page/language.tsx'
import { MapView } from '../../tools/web/page/map/map-view.tsx'
import { followHistory } from '../../tools/web/page/places.ts'
import { Problem } from '../../tools/web/page/problem.tsx'
import type { ViewProps } from '../../tools/web/source.ts'
import { Backends } from './backends.tsx'
import { WithEditor } from './editor.tsx'
import { ExercisesView, startExercise } from './exercise.tsx'
import { followAddressBar } from './link.ts'
import { Session } from './session.ts'
import { Sidebar, Task } from './sidebar.tsx'
import { LeasesView } from './tour/lease-picture.tsx'
import { TourView } from './tour/tour-view.tsx'
import './playground.css'

function Playground({ session }: { session: Session }) {
  const texts = useTexts()
  useLayoutEffect(() => session.speak(texts), [session, texts])
  // Another function as `View` would reset that view, for example when the language changes.
  const views = useMemo(() => ownViews(session), [session])
  const { frame } = texts
  const tabs = [
    { id: 'tour', title: frame.views.tour.title },
    { id: 'map', title: frame.explore },
    { id: 'exercises', title: frame.views.exercises.title },
  ] as const
  return (
    <App
      source={session}
      extraViews={views}
      tabs={tabs}
      task={<Task session={session} />}
      sidebar={<Sidebar session={session} />}
    />
  )
}

function ownViews(session: Session) {
  const onExercise = () => {
    // A link to the exercise must not open the tour at its end.
    if (startExercise(session, 1)) setHash({ stop: 'pods' })
  }
  const EditableMap = (props: ViewProps) => (
    <WithEditor session={session}>
      <MapView {...props} />
    </WithEditor>
  )
  return [
    { id: 'map', View: EditableMap, hasOwnHeading: true },
    { id: 'tour', View: () => <TourView onExercise={onExercise} />, isWide: true, hasOwnHeading: true },
    { id: 'exercises', View: () => <ExercisesView session={session} />, isWide: true },
    { id: 'backends', View: () => <Backends />, isWide: true },
    { id: 'leases', View: LeasesView, isWide: true, hasOwnHeading: true },
  ] as const
}

function CannotStart({ error }: { error: unknown }) {
  return <Problem text={useTexts().playground.cannotStart(`${error}`)} />
}

function start() {
  try {
    const session = new Session()
    followHistory()
    followAddressBar(session)
    return <Playground session={session} />
  } catch (error) {
    return <CannotStart error={error} />
  }
}

render(<WithLanguage>{start()}</WithLanguage>, document.body)
