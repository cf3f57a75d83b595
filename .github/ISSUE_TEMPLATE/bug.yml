name: Bug
description: Something does not work, or a tool gave wrong advice
labels: [bug]
body:
  - type: textarea
    id: problem
    attributes:
      label: What happened?
      description: Give the commands that you ran, what you expected, and what you got.
    validations:
      required: true
  - type: textarea
    id: doctor
    attributes:
      label: Output of doctor
      description: >-
        Run `sudo flannelette doctor -v` on an affected host; on a node of flanneld, add `--flanneld`. The output has addresses,
        host names and firewall rules, so read it before you post it.
      render: text
    validations:
      required: true
  - type: textarea
    id: versions
    attributes:
      label: Versions
      description: Run `flannelette --version; uname -rm; grep PRETTY /etc/os-release`.
      render: text
    validations:
      required: true
