// CPU limits in the layouts that hosts and containers have. test/long/daemon/cpu-limit.long.test.ts uses a real cgroup.
import { expect, test } from 'vitest'
import { cpuLimitReader } from '../../../src/host/cpu-limits.ts'
import { procWithCgroups } from '../../support/host/cgroup-files.ts'

const readerOf = (...layout: Parameters<typeof procWithCgroups>) => cpuLimitReader('self', procWithCgroups(...layout))

const STAT = { 'cpu.stat': 'nr_periods 90\nnr_throttled 7\nthrottled_usec 1' }
const version1 = (quota: string) => ({ 'cpu.cfs_quota_us': quota, 'cpu.cfs_period_us': '100000', ...STAT })
const version2 = (quota: string) => ({ 'cpu.max': `${quota} 100000`, ...STAT })
const limit = (cgroup: string, millicores: number) => ({ cgroup, millicores, periodMs: 100, throttledPeriods: 7 })
const UNIFIED = '/ /cg rw shared:9 - cgroup2 cgroup2 rw'

test('finds the limit of a service, and that of its slice', () => {
  const cgroups = { '': {}, 'a.slice': version2('2000000'), 'a.slice/f.service': version2('10000') }
  expect(readerOf('0::/a.slice/f.service', UNIFIED, cgroups)()).toEqual([
    limit('/a.slice/f.service', 100),
    limit('/a.slice', 20_000),
  ])
})

test('passes over a cgroup without a limit, and one without the controller', () => {
  const cgroups = { a: version2('50000'), 'a/b': version2('max'), 'a/b/c': {} }
  expect(readerOf('0::/a/b/c', UNIFIED, cgroups)()).toEqual([limit('/a', 500)])
})

test('finds the limit of a container with a cgroup namespace', () => {
  expect(readerOf('0::/', UNIFIED, { '': version2('10000') })()).toEqual([limit('/', 100)])
})

test('finds the limit of a container whose cgroup is the root of the mount, in version 1 beside version 2', () => {
  const listing = '4:cpuset:/other\n3:cpu,cpuacct:/kubepods/a b\n0::/other'
  const mount = '/kubepods/a\\040b /cg ro - cgroup cgroup rw,cpu,cpuacct'
  expect(readerOf(listing, mount, { '': version1('10000') })()).toEqual([limit('/kubepods/a b', 100)])
  expect(readerOf(listing, mount, { '': version1('-1') })()).toEqual([])
})

test('uses the mounts of process 1 where the own ones are hidden', () => {
  expect(readerOf('0::/a', UNIFIED, { a: version2('10000') }, '1')()).toEqual([limit('/a', 100)])
})

test.each([
  ['another controller', '1:cpu:/', '/ /cg rw - cgroup cgroup rw,cpuset'],
  ['another cgroup', '0::/a', '/ab /cg rw - cgroup2 cgroup2 rw'],
  ['the cgroups above its namespace', '0::/', '/../.. /cg rw - cgroup2 cgroup2 rw'],
  ['a hierarchy without its directory', '0::/gone', UNIFIED],
])('does not report "no limit" for a process that sees only %s', (_, cgroup, mount) => {
  expect(readerOf(cgroup, mount, { '': {} })).toThrow('no mounted cgroup file system shows')
})

test('refuses files that it does not understand', () => {
  expect(readerOf('0::/', UNIFIED, { '': version2('much') })).toThrow('unknown format')
})
