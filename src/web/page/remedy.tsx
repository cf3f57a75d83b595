// A remedy, in which each command stands apart and can be copied.

import { useRef, useState } from 'preact/hooks'
import { splitAtCommands } from '../../base/wrap.ts'
import { Button } from './elements.tsx'
import { RULE_TEXT, useTexts } from './language.tsx'

export function RemedyText({ text }: { text: string }) {
  return splitAtCommands(text).map((part) =>
    part.isCommand ? (
      <Command key={part.text} command={part.text} />
    ) : (
      <UnbrokenWords key={part.text} text={part.text} />
    ),
  )
}

/** A line must not break at the hyphen of a flag. A firewall rule is set as code. */
export function UnbrokenWords({ text }: { text: string }) {
  const words = (part: string) =>
    part.split(/( )/).map((word, index) => (word.includes('-') ? <span key={index}>{word}</span> : word))
  return (
    <span lang="en" class="verdict-words">
      {text
        .split(RULE_TEXT)
        .map((part, index) => (index % 2 === 0 ? words(part) : <code key={index}>{words(part)}</code>))}
    </span>
  )
}

export function Command({ command }: { command: string }) {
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
        {command}
      </code>
      <Button text={isCopied ? texts.copied : texts.copy} class="link" onClick={copy} />
    </span>
  )
}
