name: Fault in the manual
description: A page is wrong, or you had to guess.
labels: [documentation]
body:
  - type: input
    attributes:
      label: The page, or what you searched for
    validations: { required: true }
  - type: textarea
    attributes:
      label: What did you need to know?
    validations: { required: true }
