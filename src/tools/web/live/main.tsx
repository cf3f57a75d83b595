// Starts the page that a lab or a daemon serves.
import { render } from 'preact'
import { App } from '../page/app.tsx'
import { WithLanguage } from '../page/language.tsx'
import '../page/page.css'
import { followHistory } from '../page/places.ts'
import { liveSource } from './live-source.ts'

followHistory()
render(
  <WithLanguage>
    <App source={liveSource()} />
  </WithLanguage>,
  document.body,
)
