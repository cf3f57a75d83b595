// Starts the playground: the views of the web page over a simulated cluster, with controls beside them.
import { render } from 'preact'
import { App } from '../page/app.tsx'
import { Problem } from '../page/elements.tsx'
import { WithLanguage } from '../page/language.tsx'
import { followAddressBar } from './link.ts'
import { Session } from './session.ts'
import { Sidebar } from './sidebar.tsx'
import './playground.css'

try {
  const session = new Session()
  followAddressBar(session)
  render(
    <WithLanguage>
      <App source={session} sidebar={<Sidebar session={session} />} />
    </WithLanguage>,
    document.body,
  )
} catch (error) {
  render(
    <Problem text={`The playground cannot start: ${error}. It needs a browser with WebAssembly SIMD enabled.`} />,
    document.body,
  )
}
