// Makes a reading of the used memory independent of when V8 collects, which depends on the size of the machine.
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

export function collectGarbage(): void {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc')
  collect()
  collect() // waits for the buffers that the first collection frees in the background
}
