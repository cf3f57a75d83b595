// Preloaded into each thread of a daemon: prints a line when a worker first polls, and one when it first pauses.
import { writeSync } from 'node:fs'
import koffi from 'koffi'

const STDERR = 2
const { load } = koffi

function announcing(call, line) {
  let isFirst = true
  return (...args) => {
    if (isFirst) writeSync(STDERR, `${line}\n`)
    isFirst = false
    return call(...args)
  }
}

koffi.load = (path) => {
  const library = load(path)
  return {
    func(prototype) {
      const call = library.func(prototype)
      if (prototype.includes('sched_yield')) return announcing(call, 'a worker polls')
      return prototype.includes('usleep') ? announcing(call, 'a worker pauses') : call
    },
  }
}
