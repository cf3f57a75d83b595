// A packet as nested envelopes: each header encloses what follows it.
import './envelopes.css'
import { Explained } from '../glossary/glossary.tsx'
import { useTexts } from '../language.tsx'
import type { EnvelopeFace, EnvelopeField } from './header-fields.ts'
import { Value } from './value.tsx'

interface FieldChoice {
  readonly chosen?: EnvelopeField['name'] | undefined
  /** Makes each field a button. */
  readonly onChoose?: ((field: EnvelopeField['name']) => void) | undefined
}

export function Envelopes({ faces: [face, ...inner], ...choice }: FieldChoice & { faces: readonly EnvelopeFace[] }) {
  if (face === undefined) return null
  const { header, title, note, fields } = face
  return (
    <div class="envelope" data-part={header.part} data-layer={header.layer}>
      <div class="envelope-face split-row">
        <span class="envelope-title">
          <b>
            <Explained text={title} />
          </b>{' '}
          {note && <small class="dim">{note}</small>}
        </span>
        {fields.map((field) => (
          <Field key={field.name} field={field} {...choice} />
        ))}
      </div>
      <Envelopes faces={inner} {...choice} />
    </div>
  )
}

function Field({ field: { name, value, owner, isChanged }, chosen, onChoose }: FieldChoice & { field: EnvelopeField }) {
  const { picture } = useTexts()
  const text = <Value text={`${value ?? picture.unknown}`} />
  const Tag = onChoose ? 'button' : 'span'
  const asButton =
    onChoose && ({ type: 'button', 'aria-pressed': name === chosen, onClick: () => onChoose(name) } as const)
  return (
    <Tag class="envelope-field split-row" data-field={name} {...asButton}>
      <span>
        <Explained text={picture.fields[name]} />
        {owner && ` ${owner}`}
      </span>{' '}
      {isChanged ? <mark>{text}</mark> : text}
    </Tag>
  )
}
