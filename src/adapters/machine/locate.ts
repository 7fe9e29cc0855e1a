import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { RunProgram } from '../../core/ports.ts'
import { namesIn, readIfPossible } from '../../system/files.ts'

/** On some boards, what the kernel calls an LED switches a fan or the power of a port. */
const harmlessLed =
  /^(ACT|PWR|led[01])$|[:-](status|power|heartbeat|activity|identify|locate|uid|indicator)$/i

const speaker = '/dev/input/by-path/platform-pcspkr-event-spkr'
const beatMs = 250

/** A program that still runs after this long has been accepted by the hardware. */
const refusedWithinMs = 500

/** Makes the machine beep and blink until the time is over or the signal aborts. Returns what does. */
export async function locate(
  root: string,
  run: RunProgram,
  seconds: number,
  stop: AbortSignal,
): Promise<{ readonly signals: readonly string[]; readonly ended: Promise<unknown> }> {
  const signal = AbortSignal.any([stop, AbortSignal.timeout(seconds * 1_000)])
  const at = (...parts: readonly string[]): string => join(root, ...parts)
  const program = (path: string, ...words: readonly string[]): Promise<boolean> =>
    run([at(path), ...words], { signal, timeoutMs: seconds * 1_000 + 5_000 }).then(
      ({ exitCode }) => exitCode === 0,
      () => false,
    )
  const leds = (await namesIn(at('/sys/class/leds'))).filter(
    (name) => harmlessLed.test(name) && !/usb/i.test(name),
  )
  const cards = (await namesIn(at('/sys/class/net'))).filter((name) =>
    existsSync(at('/sys/class/net', name, 'device')),
  )
  const tries: readonly (readonly [string, Promise<boolean>])[] = [
    ['the speaker', pulse(signal, (isOn) => writeFile(at(speaker), tone(isOn ? 880 : 0), { flag: 'r+' }))],
    ...leds.map((name) => [`the LED ${name}`, blink(at('/sys/class/leds', name), signal)] as const),
    ...cards.map(
      (name) =>
        [
          `the lights of the port ${name}`,
          program('/usr/sbin/ethtool', '--identify', name, String(seconds)),
        ] as const,
    ),
    ['the identify light', program('/usr/bin/ipmitool', 'chassis', 'identify', String(seconds))],
  ]
  const works = await Promise.all(tries.map(([, work]) => Promise.race([work, sleep(refusedWithinMs, true)])))
  return {
    signals: tries.flatMap(([name], index) => (works[index] ? name : [])),
    ended: Promise.all(tries.map(([, work]) => work)),
  }
}

/** Returns whether it could be switched. It ends switched off. */
async function pulse(signal: AbortSignal, set: (isOn: boolean) => Promise<void>): Promise<boolean> {
  try {
    while (!signal.aborted)
      for (const isOn of [true, false]) {
        await set(isOn)
        await sleep(beatMs)
      }
    return true
  } catch {
    return false
  }
}

async function blink(led: string, signal: AbortSignal): Promise<boolean> {
  const read = (name: string): string => readIfPossible(join(led, name)) ?? ''
  const write = (name: string, text: string): Promise<void> =>
    writeFile(join(led, name), text, { flag: 'r+' })
  const [brightness, trigger] = [read('brightness'), /\[(.+)\]/.exec(read('trigger'))?.[1] ?? 'none']
  const hasBlinked = await pulse(signal, (isOn) => write('brightness', isOn ? read('max_brightness') : '0'))
  // Switching it off has removed its trigger.
  await write('brightness', brightness)
    .then(() => (trigger === 'none' ? undefined : write('trigger', trigger)))
    .catch(() => undefined)
  return hasBlinked
}

/** An `input_event` of a 64-bit kernel, with EV_SND and SND_TONE of linux/input-event-codes.h. */
function tone(hertz: number): Uint8Array {
  const event = Buffer.alloc(24)
  event.writeUInt16LE(0x12, 16)
  event.writeUInt16LE(0x02, 18)
  event.writeInt32LE(hertz, 20)
  return event
}
