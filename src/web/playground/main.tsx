// Starts the playground: the views of the web page over a simulated cluster, with controls beside them.
import { render } from 'preact'
import { useLayoutEffect } from 'preact/hooks'
import { App } from '../page/app.tsx'
import { Problem } from '../page/elements.tsx'
import { useTexts, WithLanguage } from '../page/language.tsx'
import { Backends } from './backends.tsx'
import { followAddressBar } from './link.ts'
import { Session } from './session.ts'
import { Sidebar } from './sidebar.tsx'
import './playground.css'

function Playground({ session }: { session: Session }) {
  const texts = useTexts()
  useLayoutEffect(() => session.speak(texts), [session, texts])
  return <App source={session} extraViews={[{ id: 'backends', View: () => <Backends />, isWide: true }]} sidebar={<Sidebar session={session} />} />
}

function CannotStart({ error }: { error: unknown }) {
  return <Problem text={useTexts().playground.cannotStart(`${error}`)} />
}

function start() {
  try {
    const session = new Session()
    followAddressBar(session)
    return <Playground session={session} />
  } catch (error) {
    return <CannotStart error={error} />
  }
}

render(<WithLanguage>{start()}</WithLanguage>, document.body)
