// The files by which a process finds its cgroups, in a temporary folder.
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { temporaryDirectory } from './temporary-directory.ts'

type Files = Readonly<Record<string, string>>

/** Returns the /proc of a process with this /proc/self/cgroup, one mount at /cg, and these files in its cgroups. */
export function procWithCgroups(
  cgroup: string,
  mount: string,
  cgroups: Readonly<Record<string, Files>>,
  viewer = 'self',
) {
  const proc = temporaryDirectory()
  const write = (path: string, text: string) => {
    mkdirSync(dirname(`${proc}/${path}`), { recursive: true })
    writeFileSync(`${proc}/${path}`, `${text}\n`)
  }
  write('self/cgroup', cgroup)
  write('self/ns/of-container', '')
  symlinkSync('of-container', `${proc}/self/ns/cgroup`)
  write(`${viewer}/mountinfo`, `1 0 0:1 / / rw - ext4 /dev/vda rw\n2 1 0:2 ${mount}`)
  const top = join(viewer, 'root')
  write(`${top}/etc/hostname`, '')
  for (const [directory, files] of Object.entries(cgroups)) {
    for (const [name, text] of Object.entries({ 'cgroup.procs': '', ...files })) {
      write(`${top}/cg/${directory}/${name}`, text)
    }
  }
  return proc
}
