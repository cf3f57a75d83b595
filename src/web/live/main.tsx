// Starts the page that a lab or a daemon serves.
import { render } from 'preact'
import { App } from '../page/app.tsx'
import '../page/page.css'
import { liveSource } from './live-source.ts'

render(<App source={liveSource()} />, document.body)
