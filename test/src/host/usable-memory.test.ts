// The memory of a process under the limits of its cgroups.
import { totalmem } from 'node:os'
import { expect, test } from 'vitest'
import { usableMemoryBytes } from '../../../src/host/usable-memory.ts'
import { procWithCgroups } from '../../support/host/cgroup-files.ts'

const UNIFIED = '/ /cg rw - cgroup2 cgroup2 rw'
const NO_LIMIT = { 'memory.max': 'max', 'memory.high': 'max' }

test.for(['memory.max', 'memory.high'])('%s of an ancestor limits the memory', (file) => {
  const cgroups = { a: { ...NO_LIMIT, [file]: '1000000' }, 'a/b': { 'memory.max': '2000000' }, 'a/b/c': {} }
  expect(usableMemoryBytes(procWithCgroups('0::/a/b/c', UNIFIED, cgroups))).toBe(1_000_000)
})

test('version 1 has the limit in the hierarchy of its controller', () => {
  const cgroups = { '': { 'memory.limit_in_bytes': '9223372036854771712' }, a: { 'memory.limit_in_bytes': '3000000' } }
  const proc = procWithCgroups('4:memory:/a\n3:cpu:/\n0::/', '/ /cg rw - cgroup cgroup rw,memory', cgroups)
  expect(usableMemoryBytes(proc)).toBe(3_000_000)
})

test('without a limit, and where the cgroups are hidden, it is the memory of the host', () => {
  expect(usableMemoryBytes(procWithCgroups('0::/', UNIFIED, { '': NO_LIMIT }))).toBe(totalmem())
  expect(usableMemoryBytes(procWithCgroups('0::/gone', UNIFIED, { '': NO_LIMIT }))).toBe(totalmem())
})
