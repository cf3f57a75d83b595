// Starts the page.
import { render } from 'preact'
import { STEPS } from '../../../dataplane/index.ts'
import '../page/page.css'

render(<p>{Object.keys(STEPS).join(' ')}</p>, document.body)
