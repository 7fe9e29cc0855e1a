import { shellWord } from './shell-word.ts'

// The scripts that run on a remote machine. They are sent with each command, so they work with every version of muster and
// leave nothing behind. muster may be installed, or be a checkout in /opt/muster (docs/operating.md).

/** Exit codes of the scripts that no other program there has by chance. */
export const remoteExitCodes = { noMuster: 96, noRights: 97 } as const

/** The relay prints this line first. Whatever a login prints comes before it. */
export const relayGreeting = 'muster relay\n'

/**
 * Joins each stream of an HTTP/2 session on stdin and stdout to a new connection to the agent's socket, and ends with the
 * session. One connection of ssh thus carries any number of requests. Written for older versions of Node, too.
 */
const relay = `
const { connect } = require("net"), { Duplex } = require("stream")
const server = require("http2").createServer()
server.on("stream", (stream) => {
  const socket = connect(process.argv[1])
  socket.on("connect", () => {
    stream.respond()
    socket.pipe(stream).pipe(socket)
  })
  socket.on("error", (error) => {
    if (stream.headersSent) stream.destroy()
    else stream.respond({ ":status": 502, reason: error.code }, { endStream: true })
  })
  stream.on("error", () => socket.destroy()).on("close", () => socket.destroy())
})
process.stdin.on("close", () => process.exit())
process.stdout.on("error", () => process.exit())
process.stdout.write(${JSON.stringify(relayGreeting)})
server.emit("connection", Duplex.from({ readable: process.stdin, writable: process.stdout }))`

/** Sets $root to what makes a command run as root. */
const becomeRoot = (sudo: string): string => `root=
if [ "$(id -u)" != 0 ]; then root="${sudo}"; $root true || exit ${remoteExitCodes.noRights}; fi`

/** The Debian package has its Node in /usr/lib/muster, and the single executable is one itself. */
const joinSocket = `socket=\${2:-\${MUSTER_SOCKET:-$MUSTER_ROOT/run/muster/agent.sock}}
PATH=$PATH:/usr/lib/muster:/opt/muster/node_modules/.bin
node=$(command -v node || command -v muster) || exit ${remoteExitCodes.noMuster}
[ -w "$socket" ] && exec "$node" -e "$1" "$socket"
${becomeRoot('sudo -n')}
exec $root "$node" -e "$1" "$socket"`

/** Sets the words of the script to the command line of muster. */
const findMuster = `if command -v muster >/dev/null; then set -- muster "$@"
elif [ -e /opt/muster/src/cli/main.ts ]; then
  set -- /opt/muster/node_modules/.bin/node /opt/muster/src/cli/main.ts "$@"
else exit ${remoteExitCodes.noMuster}; fi`

/** Without a terminal, a command gets no SIGHUP when the connection closes, so it watches for the end of stdin. */
const endWithStdin = `exec 3<&0
"$@" </dev/null 3<&- & command=$!
{ while read -r _; do :; done <&3; kill $command; } >/dev/null 2>&1 & watch=$!
exec 3<&-
wait $command; code=$?
kill $watch
exit $code`

/** Command line that joins stdin and stdout to the agent; `socket` is empty for the usual one there. */
export function relayCommand(socket: string): string {
  return shellCommand(joinSocket, [relay, socket])
}

/** Command line that runs muster with these words. At a terminal, sudo may ask for a password. */
export function musterCommand(words: readonly string[], hasTerminal: boolean): string {
  const run = hasTerminal ? 'exec $root "$@"' : `exec $root sh -c '${endWithStdin}' sh "$@"`
  return shellCommand(`${findMuster}\n${becomeRoot(hasTerminal ? 'sudo' : 'sudo -n')}\n${run}`, words)
}

/** Command line that runs a script as root, without asking for a password. */
export function rootCommand(script: string, words: readonly string[]): string {
  return shellCommand(`${becomeRoot('sudo -n')}\nexec $root sh -c "$0" sh "$@"`, words, script)
}

/**
 * sshd hands the command line to the login shell, which may be fish or tcsh, and no quoting of a line break suits them
 * all. So the login shell only passes one line of ASCII on to `sh`, which decodes it.
 */
function shellCommand(script: string, words: readonly string[], name = 'sh'): string {
  const line = ['exec', 'sh', '-c', script, name, ...words].map((word) => shellWord(word)).join(' ')
  const escaped = line.replaceAll(/[^ -~]+|[\\'!]/g, (text) =>
    [...Buffer.from(text)].map((byte) => `\\0${byte.toString(8).padStart(3, '0')}`).join(''),
  )
  return `exec sh -c 'eval "$(printf %b "$1")"' sh ${shellWord(escaped)}`
}
