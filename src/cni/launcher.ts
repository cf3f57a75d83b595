// The first lines of an installed plugin, which start it with the copy of Node.js beside it, and by which it is recognized.

import { closeSync, openSync, readSync, statSync } from 'node:fs'
import { placeholder, remedyText, sh, step, steps } from '../base/remedy.ts'
import { CNI_CODE, CNI_VERSIONS } from './protocol.ts'

/** The copy of Node.js beside the plugin. */
export const RUNTIME_NAME = '.flannelette-node'
/** The CNI error for a plugin that was copied without the runtime, as `cp bin/* elsewhere/` does. A format of printf(1). */
const RUNTIME_MISSING = JSON.stringify({
  cniVersion: CNI_VERSIONS.at(-1),
  code: CNI_CODE.internal,
  msg: '%s, the copy of Node.js that runs this plugin, is missing or not executable',
  details: remedyText(
    steps(
      'Copy that hidden file along with the plugin, or install the plugin again.',
      'On Kubernetes, restart the DaemonSet of flannelette.',
      step('With the package, run install-cni.', sh`flannelette install-cni ${placeholder('PATH')}`),
    ),
  ),
})
/** A shell runs the second line, and Node.js reads it as a string and a comment. */
const FIRST_WORDS = "#!/bin/sh\n':' //; "
export const PLUGIN_LAUNCHER = `${FIRST_WORDS}${[
  'self=$0',
  '[ ! -L "$0" ] || self=$(readlink -f "$0")',
  'case $self in */*) ;; *) self=./$self ;; esac',
  `node=\${self%/*}/${RUNTIME_NAME}`,
  '[ ! -x "$node" ] || NODE_OPTIONS= NODE_EXTRA_CA_CERTS= exec "$node" "$self"',
  // A path that JSON would have to escape is left out.
  `case $node in *[\\"\\\\[:cntrl:]]*) node=${RUNTIME_NAME} ;; esac`,
  `printf '${RUNTIME_MISSING}\\n' "$node"`,
  'exit 1',
].join('; ')}\n`

/** Returns whether `install-cni` of any version has written this file, or the file to which it links. */
export function isInstalledPlugin(path: string): boolean {
  if (statSync(path, { throwIfNoEntry: false })?.isFile() !== true) return false
  // Other plugins are programs of many megabytes.
  const head = Buffer.alloc(PLUGIN_LAUNCHER.length)
  const fd = openSync(path, 'r')
  try {
    readSync(fd, head)
  } finally {
    closeSync(fd)
  }
  return head.toString('latin1').startsWith(FIRST_WORDS) && head.includes(RUNTIME_NAME)
}
