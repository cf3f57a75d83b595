// The help of `init` and `join`.
import { expect, test } from 'vitest'
import { initCommand } from '../../../src/cli/setup/init.ts'
import { joinCommand } from '../../../src/cli/setup/join.ts'

test.each([
  ['init', initCommand, 'a restored store'],
  ['join', joinCommand, 'an etcd member'],
])('the exit codes of %s name what a failure does not undo', (_, create, lasting) => {
  expect(create({ out() {}, err() {} }).exits.failed).toContain(`except ${lasting}`)
})
