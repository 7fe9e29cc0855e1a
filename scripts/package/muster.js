// For `node …/dist/muster.js`: any Node can read this file. One that cannot run the program leaves that to the script
// beside it, which looks for another.
const [, file, ...args] = process.argv

if (parseInt(process.versions.node, 10) >= 24) void import('./command.js')
else void import('child_process').then(delegate)

function delegate({ spawn }) {
  const child = spawn(file.replace(/(\.js)?$/, ''), args, { stdio: 'inherit' })
  // The terminal sends these signals to the child too.
  for (const name of ['SIGINT', 'SIGHUP']) process.on(name, () => undefined)
  process.on('SIGTERM', () => child.kill('SIGTERM'))
  child.on('exit', (code, signal) => {
    if (signal !== null) process.removeAllListeners(signal).kill(process.pid, signal)
    else process.exitCode = code
  })
}
