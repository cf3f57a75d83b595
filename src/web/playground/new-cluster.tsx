// The panel that starts another cluster: its size, backend, dataplane and underlay.
import { BACKENDS } from '../../config/backend-rows.ts'
import { useTexts } from '../page/language.tsx'
import { RANGES, type Setup, SIMULATED_DEVICES } from '../simulation/scenario.ts'
import type { Texts } from '../texts/languages.ts'
import { type Fields, Form, optionsOf } from './form.tsx'
import { FIRST_PING, type Session } from './session.ts'

/** The choices of the form, each of which fits any number of hosts. */
interface Choices extends Pick<Setup, 'hosts' | 'encapsulation'> {
  readonly kernel: 'none' | 'first' | 'all'
  readonly hasRouter: boolean
  readonly directRouting: boolean
}

function fieldsOf({ playground: { cluster } }: Texts): Fields<Choices> {
  const either = (off: string, on: string) => [[false, off] as const, [true, on] as const]
  return {
    hosts: { label: cluster.hosts, range: RANGES.hosts },
    encapsulation: { label: cluster.backend, options: optionsOf(Object.keys(SIMULATED_DEVICES)) },
    hasRouter: { label: cluster.underlay, options: either(cluster.oneLink, cluster.router), fillsRow: true },
    kernel: { label: cluster.kernel, options: Object.entries(cluster.kernelHosts), fillsRow: true },
    directRouting: { label: cluster.directRouting, options: either(cluster.off, cluster.on), fillsRow: true },
  }
}

function choicesOf({ hosts, encapsulation, kernel = [], routed = [], directRouting = false }: Setup): Choices {
  const share = kernel.length === 0 ? 'none' : kernel.length === hosts ? 'all' : 'first'
  return { hosts, encapsulation, kernel: share, hasRouter: routed.length > 0, directRouting }
}

/** Leaves out what the backend does not have. */
function setupOf({ hosts, encapsulation, kernel, hasRouter, directRouting }: Choices): Setup {
  const names = Array.from({ length: hosts }, (_, index) => `host${index + 1}`)
  const { forwarders, hasDirectRouting } = BACKENDS[encapsulation]
  return {
    hosts,
    encapsulation,
    ...(forwarders.includes('kernel') && kernel !== 'none' && { kernel: kernel === 'all' ? names : names.slice(0, 1) }),
    ...(hasRouter && { routed: names.slice(-1) }),
    ...(hasDirectRouting && directRouting && { directRouting }),
  }
}

export function ClusterPanel({ session }: { session: Session }) {
  const texts = useTexts()
  const { cluster } = texts.playground
  const { setup, seed } = session.simulation.scenario
  const values = choicesOf(setup)
  return (
    <details class="play-panel" aria-label={cluster.title}>
      <summary>{cluster.title}</summary>
      <p class="dim">{cluster.about}</p>
      <Form<Choices>
        fields={fieldsOf(texts)}
        values={values}
        submit={cluster.create}
        onSubmit={(edits) => session.load({ setup: setupOf({ ...values, ...edits }), seed, actions: [FIRST_PING] })}
      />
    </details>
  )
}
