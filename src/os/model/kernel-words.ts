import { kernelParameters } from './layout.ts'

/** Each could start another system than the verified one, or keep that from being verified. To the kernel, `-` is `_`. */
const defeating =
  /^(muster\.|(rd\.)?systemd\.verity|(dm_verity|verity)\.|dm_mod\.(create|waitfor)=|(root|init|rdinit|initrd|initrdmem|roothash|usrhash|mount\.usr)=|noinitrd$|__$|LD_\w+=|(module_blacklist|modprobe\.blacklist)=(.*,)?dm_(verity|mod)(,|$))/

/** Whether only muster may put a word on the command line. A configuration may be given there. */
export function isOwnParameter(word: string): boolean {
  const plain = word.replaceAll('"', '')
  return !plain.startsWith(`${kernelParameters.config}=`) && defeating.test(plain.replaceAll('-', '_'))
}

/** Splits a command line as the kernel does. */
export function kernelWords(text: string): readonly string[] {
  return text.replaceAll(/\s+/g, ' ').match(/(?:[^ "]|"[^"]*")+/g) ?? []
}

/** Why an image cannot have these arguments; undefined if it can. */
export function kernelWordsFault(text: string): string | undefined {
  if (text.split('"').length % 2 === 0) return 'has a quote that is not closed'
  if (/[^\P{Cc}\s]/u.test(text)) return 'contains a control character'
  // The initrd splits at every space, also inside quotes.
  const own = [...kernelWords(text), ...text.split(/\s+/)].find(isOwnParameter)
  return own && `'${own}' is not allowed, because muster selects the root and verifies it itself`
}
