// Keeps the heap of a daemon small. V8's defaults trade memory for speed, which a control plane does not need.
import { setFlagsFromString } from 'node:v8'
import { loadLibc } from './libc.ts'
import { orNull } from './or-null.ts'

/**
 * Percent by which the heap may outgrow what survived the last garbage collection. With the default of up to 300 and ten
 * thousand changing leases, a heap of 50 MB grows to 150 MB before a collection.
 */
const HEAP_GROWTH_PERCENT = 40
/**
 * Once that percentage is set, V8 rejects Node's cache of its built-in modules, and a worker has to compile them again.
 * So it is set after the usual time of a start. Node 24 loses the cache with either flag.
 */
const START_MS = 5000
/** By then V8 has optimised the code of the start and of the workers' warm-up. */
const COMPILED_MS = 20_000

/**
 * Call it before the modules of the daemon are loaded. All that they create survives, so V8 would double its space for young
 * objects several times. The size of that space can only be limited on Node's command line, but its growth also later.
 */
export function limitHeapGrowth(): void {
  const stopGrowth = () => setFlagsFromString('--semi-space-growth-factor=1')
  stopGrowth()
  // V8 resets the flag when it sets up the heap of a worker. Large listings would then grow that space to 32 MB.
  process.on('worker', (worker) => worker.once('online', stopGrowth))
  setTimeout(limitOldSpaceGrowth, START_MS).unref()
}

/** glibc would keep for good the 2 MB or more that V8's compiler threads have used during the start. */
export function returnCompilerMemory(): void {
  setTimeout(() => orNull(() => loadLibc().trimHeap()), COMPILED_MS).unref()
}

/** For a command that runs much code for a second or two: V8's optimising compiler would take a quarter of its CPU time. */
export function limitOptimisation(): void {
  setFlagsFromString('--no-turbo-inlining')
}

/** For a command that keeps replacing the entries of a large table. */
export function limitOldSpaceGrowth(): void {
  setFlagsFromString(`--heap-growing-percent=${HEAP_GROWTH_PERCENT}`)
}
