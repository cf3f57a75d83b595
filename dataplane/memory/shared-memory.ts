// Memory that threads share. A web page without cross-origin isolation has none; its engine runs on one thread.
export const CAN_SHARE_MEMORY = typeof SharedArrayBuffer !== 'undefined'

/** Returns zeroed memory; an ArrayBuffer where none can be shared, which typed arrays and atomic accesses accept too. */
export function sharedMemory(bytes: number): SharedArrayBuffer {
  return CAN_SHARE_MEMORY ? new SharedArrayBuffer(bytes) : (new ArrayBuffer(bytes) as unknown as SharedArrayBuffer)
}
