// Preloaded into a daemon: writes the delay of each timer that fires to stderr, in milliseconds.
const { createHook, executionAsyncResource } = require('node:async_hooks')
const { writeSync } = require('node:fs')

createHook({
  before() {
    const delayMs = executionAsyncResource()._idleTimeout
    if (delayMs >= 0) writeSync(2, `timer ${Math.round(delayMs)}\n`)
  },
}).enable()
