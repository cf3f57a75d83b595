/** Returns the variables that give a program another wall clock. @param time in the form of libfaketime, such as `+1d` */
export function withClock(time: string): string[] {
  const library = '/usr/$LIB/faketime/libfaketime.so.1'
  return [`LD_PRELOAD=${library}`, `FAKETIME=${time}`, 'DONT_FAKE_MONOTONIC=1', 'FAKETIME_DISABLE_SHM=1']
}
