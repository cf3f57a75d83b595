// What `npm run bench` installs.
import { expect, test } from 'vitest'
import { programsOfBench } from '../../../bench/packages/needs.ts'
import { PROGRAMS } from '../../../src/host/programs.ts'

test.each([
  ['--measure short', []],
  ['--to 192.0.2.1:5300 --secret a', []],
  ['serve', []],
  ['serve --tunnels', []],
  ['--measure misspelt', null],
  ['--mesure short', null],
  ['--rounds 0', null],
  ['--to 192.0.2.1:5300', null],
  ['compare a.json b.json', null],
  ['--help', null],
  ['help run', null],
  ['run --measure=tcp,http-1k', ['nginx', 'wrk']],
  ['--contestant kernel,wireguard', ['wireguard-go', 'wg']],
])('bench %s', (line, programs) => {
  expect(programsOfBench(line.split(' '))).toEqual(programs)
})

test('the standard set gets all its programs, each of a known package', () => {
  const programs = programsOfBench(['--rounds', '3', '--peer', 'flanneld'])!
  expect(programs).toEqual(expect.arrayContaining(['postgres', 'sockperf', 'wireguard-go', 'etcd']))
  expect(programs.filter((program) => !PROGRAMS.has(program))).toEqual([])
})
