// The form that sends packets.
import { useState } from 'preact/hooks'
import { Choice } from '../page/elements.tsx'
import { PROTOCOL_OPTIONS, SIZE_LABEL } from '../page/wording.ts'
import { RANGES, type Send } from '../simulation/scenario.ts'
import { type Fields, Form, optionsOf } from './form.tsx'
import { FIRST_PING, type Session } from './session.ts'

const TYPED_ADDRESS = 'an address…'

const PACKET_FIELDS: Fields<Send> = {
  protocol: { label: 'Protocol', options: PROTOCOL_OPTIONS },
  sizeBytes: { label: SIZE_LABEL, range: RANGES.sizeBytes },
  count: { label: 'Count', range: RANGES.count },
  mayFragment: {
    label: "Don't fragment",
    options: [
      [false, 'set'],
      [true, 'clear'],
    ],
  },
}

export function SendForm({ session }: { session: Session }) {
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
  }
  return (
    <section aria-label="Send packets">
      <h2>Send packets</h2>
      <Form<Send>
        fields={isTyped ? { to: { label: 'Destination address', fillsRow: true }, ...PACKET_FIELDS } : PACKET_FIELDS}
        values={{ count: 1, mayFragment: false, ...last }}
        submit="Send"
        onSubmit={send}
      >
        <Choice label="From" value={from} options={optionsOf(members)} onChange={setFrom} />
        <Choice label="To" value={to} options={optionsOf([...members, TYPED_ADDRESS])} onChange={setTo} />
      </Form>
    </section>
  )
}
