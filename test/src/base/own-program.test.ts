// Command lines that start this build again.
import { expect, test } from 'vitest'
import { mainProgram, withOwnProgram } from '../../../src/base/own-program.ts'

test('flannelette is this build, any other program that of the PATH', () => {
  expect(withOwnProgram(['flannelette', 'ping', 'host2'])).toEqual([process.execPath, mainProgram(), 'ping', 'host2'])
  expect(withOwnProgram(['ip', 'link', 'show', 'flannelette'])).toEqual(['ip', 'link', 'show', 'flannelette'])
  expect(withOwnProgram([])).toEqual([])
})
