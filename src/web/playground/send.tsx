// The form that sends packets.

import { useState } from 'preact/hooks'
import { Choice } from '../page/elements.tsx'
import { useTexts } from '../page/language.tsx'
import { revealView } from '../page/view-links.tsx'
import { PROTOCOL_OPTIONS } from '../page/wording.ts'
import { RANGES, type Send } from '../simulation/scenario.ts'
import type { Texts } from '../texts/languages.ts'
import { type Fields, Form, optionsOf } from './form.tsx'
import { FIRST_PING, type Session } from './session.ts'

/** The value of the choice for an address, which no pod or host has as its name. */
const TYPED_ADDRESS = 'address'

function packetFields({ terms, playground: { send } }: Texts): Fields<Send> {
  return {
    protocol: { label: terms.protocol, options: PROTOCOL_OPTIONS },
    sizeBytes: { label: terms.size, range: RANGES.sizeBytes },
    count: { label: send.count, range: RANGES.count },
    mayFragment: {
      label: send.dontFragment,
      options: [
        [false, send.set],
        [true, send.clear],
      ],
    },
  }
}

export function SendForm({ session }: { session: Session }) {
  const texts = useTexts()
  const { terms, playground } = texts
  const [from, setFrom] = useState(FIRST_PING.from)
  const [to, setTo] = useState(FIRST_PING.to)
  const [last, setLast] = useState<Send>({ ...FIRST_PING, to: '10.244.99.7' })
  const { hosts } = session.cluster
  const members = [...hosts.flatMap(({ pods }) => pods), ...hosts].map(({ name }) => name)
  const isTyped = to === TYPED_ADDRESS
  const send = (edits: Partial<Send>) => {
    const packet = { ...last, ...edits, from }
    session.apply(isTyped ? packet : { ...packet, to })
    setLast(packet)
    revealView()
  }
  return (
    <section aria-label={playground.send.title}>
      <h2>{playground.send.title}</h2>
      <Form<Send>
        fields={{
          ...(isTyped && { to: { label: playground.send.destination, fillsRow: true } }),
          ...packetFields(texts),
        }}
        values={{ count: 1, mayFragment: false, ...last }}
        submit={playground.send.submit}
        onSubmit={send}
      >
        <Choice label={terms.from} value={from} options={optionsOf(members)} onChange={setFrom} />
        <Choice
          label={terms.to}
          value={to}
          options={[...optionsOf(members), [TYPED_ADDRESS, terms.anAddress]]}
          onChange={setTo}
        />
      </Form>
    </section>
  )
}
