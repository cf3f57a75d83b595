// docs/requirements.md says what the table of the kernel's features says.
import { expect, test } from 'vitest'
import { withKernelFeatures } from './support/docs/requirements-page.ts'
import { textOf } from './support/rules/source-tree.ts'

test('the kernel options in docs/requirements.md are those that doctor names', async () => {
  // `npm run vitest -- run test/requirements-page.test.ts -u` writes the rows.
  await expect(withKernelFeatures(textOf('docs/requirements.md'))).toMatchFileSnapshot('../docs/requirements.md')
})
