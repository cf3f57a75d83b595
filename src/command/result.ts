// The result of a command in the form that `-o` selects.

import { createRequire } from 'node:module'
import { withSteps } from '../base/remedy-json.ts'
import { hasControls, jsonText } from '../base/text.ts'

export type OutputForm = 'text' | 'json' | 'yaml'

/** Writers of text: data to stdout, everything else to stderr. */
export interface Writers {
  out(text: string): void
  err(text: string): void
}

/** An object, never a list: a list has no place for the version or for later fields. */
export type ResultData = Readonly<Record<string, unknown>> | (object & { readonly length?: never })

/**
 * Returns `text`, or `data` as a document with `version`. Fields are added, never renamed; after an incompatible change
 * `data` has a higher `version`.
 */
export function resultText(form: OutputForm, data: ResultData, text = ''): string {
  if (form === 'text') return text
  const document = withSteps({ version: 1, ...data })
  if (form === 'json') return jsonText(document)
  // Loaded on demand, because it takes as long as the rest of a short command.
  const yaml = createRequire(import.meta.url)('yaml') as typeof import('yaml')
  // Readers of YAML 1.1 take an unquoted `on` for a boolean, and some MACs for numbers.
  const tree = new yaml.Document(document, { compat: 'yaml-1.1', aliasDuplicateObjects: false })
  yaml.visit(tree, {
    Scalar(_, node) {
      // Only between double quotes does the escape of a control character keep its meaning.
      if (typeof node.value === 'string' && node.value.split('\n').some(hasControls)) node.type = 'QUOTE_DOUBLE'
    },
  })
  return tree.toString({ lineWidth: 0, directives: true })
}
