import { embeddedText } from '../../system/embedded-text.ts'
import { shellWord } from './shell-word.ts'

// The scripts that run on a remote machine. They are sent with each command, so they work with every version of muster and
// leave nothing behind. muster may be installed, or be a checkout in /opt/muster.

/** Exit codes of the scripts beside this file, which no other program there has by chance. */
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

const joinSocket = embeddedText(new URL('relay.sh', import.meta.url))
const runMuster = embeddedText(new URL('run-muster.sh', import.meta.url))
const endWithStdin = embeddedText(new URL('end-with-stdin.sh', import.meta.url))

/** Command line that joins stdin and stdout to the agent; `socket` is empty for the usual one there. */
export function relayCommand(socket: string): string {
  return shellCommand(joinSocket, [relay, socket])
}

/** Command line that runs muster with these words. At a terminal, sudo may ask for a password. */
export function musterCommand(words: readonly string[], hasTerminal: boolean): string {
  return shellCommand(runMuster, [...(hasTerminal ? ['sudo', ''] : ['sudo -n', endWithStdin]), ...words])
}

/**
 * sshd hands the command line to the login shell, which may be fish or tcsh, and no quoting of a line break suits them
 * all. So the login shell only passes one line of ASCII on to `sh`, which decodes it.
 */
export function shellCommand(script: string, words: readonly string[]): string {
  const line = ['exec', 'sh', '-c', script, 'sh', ...words].map((word) => shellWord(word)).join(' ')
  const escaped = line.replaceAll(/[^ -~]+|[\\'!]/g, (text) =>
    [...Buffer.from(text)].map((byte) => `\\0${byte.toString(8).padStart(3, '0')}`).join(''),
  )
  return `exec sh -c 'eval "$(printf %b "$1")"' sh ${shellWord(escaped)}`
}
