# What the workflow puts on PATH. See "Set-up" in CONTRIBUTING.md.
name: toolchains
channels: [conda-forge]
dependencies: [python=3.15, go-nocgo=1.27, nodejs=26, openjdk=25, maven=3.10, cmake=4.4, gxx=16]
