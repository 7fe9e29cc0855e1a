name: Bug report
description: muster does not do what its manual says.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >
        Report a vulnerability privately, as SECURITY.md describes. Never attach an ISO, a backup or anything from
        `secrets/`, and remove the token and the voucher from any configuration.
  - type: textarea
    attributes:
      label: What happened, and what did you expect?
      description: Include the commands and their whole output, with the error code.
    validations: { required: true }
  - type: textarea
    attributes:
      label: Output of `muster version`, `muster get nodes` and `muster why`
      description: If no machine answers, copy what its console shows.
      render: text
    validations: { required: true }
  - type: textarea
    attributes:
      label: The site
      description: How many machines, which hardware or hypervisor, and muster's OS or the package?
