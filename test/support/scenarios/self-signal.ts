// A fault at an exact point of a daemon's start: a signal from outside might come too late.

/** Returns an option of Node.js with which a process sends itself the signal when it has logged a line with that text. */
export function signalAtLine(text: string, signal: NodeJS.Signals): string {
  const hook = `const write = process.stderr.write.bind(process.stderr)
    process.stderr.write = (line, ...rest) => {
      const hasRoom = write(line, ...rest)
      if (line.includes(${JSON.stringify(text)})) process.kill(process.pid, ${JSON.stringify(signal)})
      return hasRoom
    }`
  return `--import=data:text/javascript,${encodeURIComponent(hook)}`
}
