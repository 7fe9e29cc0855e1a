// What a machine runs if a BIOS starts the ISO or a disk template: it prints why it cannot go on.

const text = [
  '',
  'muster needs UEFI, but this machine has started it with a legacy BIOS.',
  'Choose UEFI in the firmware settings, or OVMF (UEFI) for a virtual machine.',
  '',
  '',
].join('\r\n')

/** 16-bit x86 code, loaded at 0x7c00. */
const code = [
  'ea057c0000', //       jmp 0:0x7c05
  '31c0 8ed8 fc', //     xor ax,ax; mov ds,ax; cld
  'be297c', //           mov si,text
  'ac 84c0 7409', //     next: lodsb; test al,al; jz done
  'b40e bb0700 cd10', // print al
  'ebf2', //             jmp next
  'b486 b9e400 31d2', // done: 15 seconds
  'cd15', //             wait
  'cd18', //             try the next boot device, as if this code were not there
  'f4 ebfd', //          halt
]

/** As long as the code in a master boot record, which ends before the disk's signature. */
export const biosNotice: Buffer = Buffer.concat(
  [Buffer.from(code.join('').replaceAll(' ', ''), 'hex'), Buffer.from(text)],
  440,
)
