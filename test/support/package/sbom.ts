// Reads a bill of materials, with the official schema of CycloneDX as the referee.
import { Ajv } from 'ajv'
import { expect } from 'vitest'
import { textOf } from '../rules/source-tree.ts'

export const SBOM_FILE = 'dist/flannelette.cdx.json'

function readSchema(name: string): object {
  return JSON.parse(textOf(`node_modules/@cyclonedx/cyclonedx-library/res/schema/${name}.SNAPSHOT.schema.json`))
}

/** Returns the package URLs of the components. */
export function purlsOfValidSbom(text: string): string[] {
  // The schema has formats only for times, links and mail addresses, and the list has none of these.
  const ajv = new Ajv({ strict: false, validateFormats: false })
  for (const name of ['spdx', 'jsf-0.82']) {
    ajv.addSchema(readSchema(name), `http://cyclonedx.org/schema/${name}.SNAPSHOT.schema.json`)
  }
  const list = JSON.parse(text)
  expect(ajv.validate(readSchema('bom-1.6'), list), ajv.errorsText()).toBe(true)
  return list.components.map(({ purl }: { purl: string }) => purl)
}
