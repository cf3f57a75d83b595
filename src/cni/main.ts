// The entry point of the CNI plugin `flannelette-cni`. The runtime starts it for every pod, so it is bundled alone and loads
// no package. Results and errors go to standard output as JSON (CNI specification 1.1.0, section 2).
import { readFileSync } from 'node:fs'
import { runPlugin } from './plugin.ts'

if (process.env.CNI_COMMAND) {
  void runPlugin(process.env, () => readFileSync(0, 'utf8')).then(({ output, exitCode }) => {
    process.stdout.write(output)
    process.exitCode = exitCode
  })
} else {
  process.stderr.write('flannelette-cni is a CNI plugin: a container runtime starts it with CNI_COMMAND\n')
}
