// A remedy, in which each command stands apart and can be copied.

import { Fragment } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { Command, leadOf, type Remedy, stepsOf } from '../../../base/remedy.ts'
import { Button } from './elements.tsx'
import { CHINESE, RULE_TEXT, useTexts } from './language.tsx'

export function RemedyText({ text }: { text: Remedy }) {
  return stepsOf(text).map((step, index) => (
    <Fragment key={index}>
      <UnbrokenWords text={`${index === 0 ? '' : ' '}${leadOf(step)}`} />
      {step.command !== undefined && <CommandLine command={new Command(step.command, step.hasPlaceholder)} />}
    </Fragment>
  ))
}

/** A line must not break at the hyphen of a flag. A firewall rule is set as code. */
function UnbrokenWords({ text }: { text: string }) {
  const words = (part: string) =>
    part.split(/( )/).map((word, index) => (word.includes('-') ? <span key={index}>{word}</span> : word))
  return (
    <span lang={CHINESE.test(text) ? undefined : 'en'} class="verdict-words">
      {text
        .split(RULE_TEXT)
        .map((part, index) => (index % 2 === 0 ? words(part) : <code key={index}>{words(part)}</code>))}
    </span>
  )
}

/** A command with a placeholder cannot be run as it stands, so it has no button. */
export function CommandLine({ command: { line, hasPlaceholder } }: { command: Command }) {
  const texts = useTexts().verdict
  const code = useRef<HTMLElement>(null)
  const [isCopied, setCopied] = useState(false)
  // A page that is served over HTTP has no `navigator.clipboard`.
  const copy = () => {
    getSelection()?.selectAllChildren(code.current!)
    setCopied(document.execCommand('copy'))
  }
  return (
    <span class="verdict-command line framed">
      <code ref={code} lang="en">
        {line}
      </code>
      {!hasPlaceholder && <Button text={isCopied ? texts.copied : texts.copy} class="link" onClick={copy} />}
    </span>
  )
}
