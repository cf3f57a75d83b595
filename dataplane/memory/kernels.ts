// Chooses among the builds of the WebAssembly functions (*.as.ts) the one that this machine runs. All give equal results.
import { KERNELS_WASM_BASE64 } from './kernels.generated.ts'
import { CAN_SHARE_MEMORY } from './shared-memory.ts'

function codeOf(build: keyof typeof KERNELS_WASM_BASE64): Uint8Array<ArrayBuffer> {
  const code = atob(KERNELS_WASM_BASE64[build][CAN_SHARE_MEMORY ? 'shared' : 'unshared'])
  return Uint8Array.from(code, (character) => character.charCodeAt(0))
}

/** Returns a function that computes its value at the first call. */
function lazily<T>(compute: () => T): () => T {
  let value: T | undefined
  return () => {
    value ??= compute()
    return value
  }
}

/** Returns whether WebAssembly has SIMD here. On x86-64 it needs SSE4.1, which QEMU's default CPU lacks. */
export function hasWasmSimd(): boolean {
  return WebAssembly.validate(codeOf('simd'))
}

/** The engines of a thread share one module: a simulation has an engine for every host. */
export const compileKernels = lazily(() => new WebAssembly.Module(codeOf(hasWasmSimd() ? 'simd' : 'scalar')))
