// Finds the namespaces, devices and processes that tests have left in the sandbox.
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'

/** Call it before the tests. The function that it returns lists what has come since. */
export function watchLeftovers() {
  // With a module such as ipip, every new namespace has devices of its own.
  const before = new Set(inventory())
  const added = () => inventory().filter((entry) => !before.has(entry))
  return async () => {
    // A process that was told to stop may need a moment to end, seconds on a busy machine.
    for (let tries = 0; tries < 100 && added().length > 0; tries += 1) await pause(100)
    return added().map((entry) => `not removed: ${entry}`)
  }
}

function inventory() {
  const links = JSON.parse(execFileSync('ip', ['-json', 'link', 'show'], { encoding: 'utf8' }))
  return [
    ...readdirSync('/run/netns').map((name) => `network namespace ${name}`),
    ...links.map(({ ifname }) => `network device ${ifname} in the namespace of the run`),
    ...processes(),
  ]
}

function processes() {
  const found = []
  for (const pid of readdirSync('/proc')) {
    if (!/^\d+$/.test(pid) || Number(pid) === process.pid) continue
    try {
      const words = readFileSync(`/proc/${pid}/cmdline`, 'latin1').replaceAll('\0', ' ').trim()
      // Zombies have no command line, and Vitest ends its workers itself.
      if (words !== '' && !words.includes('node_modules/vitest/')) found.push(`process ${pid}: ${words}`)
    } catch {
      // The process ended after the directory was listed.
    }
  }
  return found
}
