// The unit and the drop-in under a real systemd that has just booted. In place of the daemon a script notes its arguments,
// and changes a rule with the real iptables-legacy.
import { execFileSync } from 'node:child_process'
import { copyFileSync, existsSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { expect, type TestContext, test } from 'vitest'
import { ownNamespace } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { CLEAN_ROOT, CleanMachine } from '../../support/package/clean-machine.ts'
import { textOf } from '../../support/rules/source-tree.ts'

const IPTABLES = '/usr/sbin/xtables-legacy-multi'
const RESULT = '/var/lib/flannelette/result'
/** A stand-in knows no store. */
const HEAD = '#!/bin/sh\n[ $1 = run ] || exit 1'
const STAND_IN = `${HEAD}
/mnt/ld-linux* --library-path /mnt /mnt/${basename(IPTABLES)} iptables -w -P FORWARD ACCEPT
echo "$* iptables=$?" >${RESULT}
exec sleep 600
`
/** A hardened unit of flanneld. */
const FLANNELD_UNIT = '[Service]\nProtectSystem=strict\nEnvironment=FLANNEL_OPTIONS=--ip-masq\nExecStart=/bin/false\n'

async function bootedMachine(context: TestContext): Promise<CleanMachine> {
  if (!existsSync(CLEAN_ROOT)) context.skip(`${CLEAN_ROOT} is missing; npm run test:part -- package installs it`)
  const shared = temporaryDirectory()
  const libraries = execFileSync('ldd', [IPTABLES], { encoding: 'utf8' }).match(/\/\S+/g)!
  for (const path of [IPTABLES, ...libraries, '/usr/bin/wireguard-go']) copyFileSync(path, join(shared, basename(path)))
  writeFileSync(join(shared, 'flannelette'), STAND_IN)
  writeFileSync(join(shared, 'flanneld.service'), FLANNELD_UNIT)
  for (const path of ['flannelette.service', 'flannelette-unit', 'flanneld.service.d/flannelette.conf']) {
    writeFileSync(join(shared, basename(path)), textOf(`src/build/package/systemd/${path}`))
  }
  const machine = await CleanMachine.boot(ownNamespace(), shared)
  await machine.run(`
    install flannelette flannelette-unit /usr/local/bin
    cp *.service /etc/systemd/system
    install -D -m 644 -t /etc/systemd/system/flanneld.service.d flannelette.conf
    systemctl daemon-reload
    test ! -e /run/xtables.lock`)
  return machine
}

/** Starts a unit, and returns what the script has noted. */
function resultOf(machine: CleanMachine, unit: string): Promise<string> {
  return machine.run(`
    rm -f ${RESULT}
    systemctl start --no-block ${unit}
    timeout 60 sh -c 'until test -s ${RESULT}; do sleep 0.1; done'
    systemctl stop ${unit}
    cat ${RESULT}`)
}

test('the unit passes the flags, and lets iptables-legacy take its lock', async (context) => {
  const machine = await bootedMachine(context)
  expect(await resultOf(machine, 'flannelette')).toBe('run iptables=0')
  // Any user who can open the lock can block every change of rules.
  expect(await machine.run('stat -c %a /run/xtables.lock')).toBe('600')
  await machine.run(`echo 'FLANNELETTE_OPTS=--iface=eth1 --ip-masq' >/etc/default/flannelette`)
  expect(await resultOf(machine, 'flannelette')).toBe('run --iface=eth1 --ip-masq iptables=0')
})

test('the drop-in lets iptables-legacy take its lock in a unit with a read-only /run', async (context) => {
  expect(await resultOf(await bootedMachine(context), 'flanneld')).toBe('run --ip-masq iptables=0')
})

test.for(['flannelette', 'flanneld'])(
  '%s restarts after each crash, and pauses after a failed start',
  async (unit, context) => {
    const machine = await bootedMachine(context)
    /** Returns the milliseconds between the starts of a daemon that ends at once by this command. */
    const gapsAfter = async (end: string, starts: number) => {
      const times = await machine.run(`
      printf '${HEAD}\\ndate +%%s%%3N >>${RESULT}\\n${end}\\n' >/usr/local/bin/flannelette
      mkdir -p /var/lib/flannelette && : >${RESULT}
      systemctl start --no-block ${unit}
      timeout 90 sh -c 'until test $(wc -l <${RESULT}) -ge ${starts}; do sleep 0.1; done'
      systemctl stop ${unit}
      cat ${RESULT}`)
      const all = times.split('\n').map(Number)
      return all.slice(1).map((time, index) => time - all[index]!)
    }
    // By default systemd gives up after five starts.
    const afterCrash = await gapsAfter('kill -KILL $$', 8)
    const afterFailure = await gapsAfter('exit 2', 2)
    console.log(
      `restart after a crash: ${afterCrash.join(', ')} ms; after a failed start: ${afterFailure.join(', ')} ms`,
    )
    expect(Math.min(...afterFailure)).toBeGreaterThanOrEqual(3000)
    expect(Math.min(...afterCrash)).toBeLessThan(Math.min(...afterFailure))
  },
)

/** Starts wireguard-go once, and leaves two more processes, of which one ignores SIGTERM in a session of its own. */
const LEAVES_PROCESSES = `${HEAD}
test -S /run/wireguard/flannel-wg.sock || /mnt/wireguard-go flannel-wg
sleep 601 &
setsid sh -c 'trap "" TERM; echo $PPID >${RESULT}; exec sleep 602' &
exec sleep 600
`

test.for(['flannelette', 'flanneld'])('%s leaves only wireguard-go when its daemon ends', async (unit, context) => {
  const machine = await bootedMachine(context)
  const lines = await machine.run(`
    cat >/usr/local/bin/flannelette <<'END'\n${LEAVES_PROCESSES}END
    started() { timeout 60 sh -c 'until test -s ${RESULT}; do sleep 0.1; done'; daemon=$(cat ${RESULT}); rm ${RESULT}; }
    processes() { grep -ls '/${unit}.service$' /proc/[0-9]*/cgroup | cut -d/ -f3 | while read pid; do echo $(cat /proc/$pid/comm):$pid; done | sort | xargs; }
    systemctl start --no-block ${unit}; started; processes
    kill -KILL $daemon; started; processes
    systemctl stop ${unit}; processes
    ip link delete flannel-wg
    timeout 60 sh -c 'while test -S /run/wireguard/flannel-wg.sock; do sleep 0.1; done'`)
  const [first = [], afterCrash = [], afterStop] = lines.split('\n').map((line) => line.split(' '))
  const program = first.filter((name) => name.startsWith('wireguard-go:'))
  expect([first.length, program.length]).toEqual([4, 1])
  expect(afterCrash.filter((name) => first.includes(name))).toEqual(program)
  expect(afterStop).toEqual(program)
})
