// Loads the files that need koffi, for readers and probes that have another way if it is missing.

class NativeCode {
  #isAvoided = false

  /** For doctor, once a trial in another process has failed: an unsuitable library may end the process that loads it. */
  avoid(): void {
    this.#isAvoided = true
  }

  /** Resolves with the result of `load`. Rejects if that fails, or if native code is avoided. */
  use<T>(load: () => Promise<T>): Promise<T> {
    return this.#isAvoided ? Promise.reject(new Error('koffi cannot be loaded')) : load()
  }
}

/** A library is loaded into the whole process, so there is one of these. */
export const nativeCode = new NativeCode()
