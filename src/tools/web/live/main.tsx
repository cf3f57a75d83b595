// Starts the page that a lab or a daemon serves.
import { render } from 'preact'
import { App } from '../page/app.tsx'
import { WithLanguage } from '../page/language.tsx'
import '../page/page.css'
import { liveSource } from './live-source.ts'

render(
  <WithLanguage>
    <App source={liveSource()} />
  </WithLanguage>,
  document.body,
)
