// The figures that are read from the output of wrk and redis-benchmark.
import { expect, test } from 'vitest'
import { parseWrk } from '../../../src/bench/applications/http.ts'
import { parseRedisBenchmark } from '../../../src/bench/applications/loads.ts'
import { parsePgbench } from '../../../src/bench/applications/postgres.ts'

const wrkOutput = ({ p99 = '4.50ms', requests = 3000, errors = '' }) => `Running 2s test @ http://10.244.1.2:80/file
  1 threads and 64 connections
  Thread Stats   Avg      Stdev     Max   +/- Stdev
    Latency     1.20ms  640.00us   8.10ms   71.99%
    Req/Sec     1.50k   120.00     1.70k    62.50%
  Latency Distribution
     50%  950.00us
     75%    1.40ms
     90%    2.00ms
     99%  ${p99}
  ${requests} requests in 2.00s, 3.55MB read
${errors}Requests/sec:   ${(requests / 2).toFixed(2)}
Transfer/sec:      1.77MB
`

test.each([
  ['990.00us', 990],
  ['4.50ms', 4500],
  ['1.25s ', 1_250_000],
])("wrk's latency of %s is %d µs", (text, p99) => {
  expect(parseWrk(wrkOutput({ p99: text }))).toEqual({ requests: 3000, requestsPerSecond: 1500, p50: 950, p99 })
})

test.each(['Socket errors: connect 0, read 3, write 0, timeout 0', 'Non-2xx or 3xx responses: 3000'])(
  'a round of wrk fails with "%s"',
  (line) => {
    expect(() => parseWrk(wrkOutput({ errors: `  ${line}\n` }))).toThrow(line)
  },
)

test('a round of wrk without a response fails', () => {
  expect(() => parseWrk(wrkOutput({ requests: 0 }))).toThrow('wrk reported no rate')
})

test('the columns of redis-benchmark are found by their names', () => {
  const output = `"test","rps","avg_latency_ms","min_latency_ms","p50_latency_ms","p95_latency_ms","p99_latency_ms","max_latency_ms"
"GET","41000.50","0.800","0.100","0.750","1.250","2.500","6.000"
`
  expect(parseRedisBenchmark(output)).toEqual({ requestsPerSecond: 41_000.5, p50: 750, p99: 2500 })
})

test('a redis-benchmark that prints no latency fails', () => {
  expect(() => parseRedisBenchmark('"GET","41000.50"\n')).toThrow('no latency')
})

test('the rate of pgbench comes from its report, and the latencies from its log', () => {
  const output = 'latency average = 0.700 ms\ntps = 1428.571429 (without initial connection time)\n'
  const log = '0 1 900 0 1798742400 1900\n0 2 500 0 1798742400 2400\n0 3 700 0 1798742400 3100\n'
  expect(parsePgbench(output, log)).toMatchObject({ requests: 3, requestsPerSecond: 1428.571429, p50: 700 })
  expect(() => parsePgbench(output, '')).toThrow('pgbench reported no rate or no latency')
})
