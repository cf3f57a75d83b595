// The entry point of the CNI plugin `flannelette-cni`. The runtime starts it for every pod, so it is bundled alone and loads
// no package. Results and errors go to standard output as JSON (CNI specification 1.1.0, section 2).
import { readStandardInput } from '../base/text-input.ts'
import { runPlugin } from './plugin.ts'

if (process.env.CNI_COMMAND) {
  void runPlugin(process.env, () => readStandardInput('cniInput')).then(({ output, notices, exitCode }) => {
    for (const notice of notices) process.stderr.on('error', () => {}).write(`flannelette-cni: ${notice}\n`)
    // The runtime waits for the end of the process, so no handle that is still open may delay it.
    process.stdout.on('error', () => {}).write(output, (error) => process.exit(error ? 1 : exitCode))
  })
} else {
  process.stderr.write('flannelette-cni is a CNI plugin: a container runtime starts it with CNI_COMMAND\n')
}
