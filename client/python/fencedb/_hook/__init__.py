"""The hook, which fences the application's own queries while an owner is current.

The adapters hold all that is specific to a driver or framework. docs/internals/hooks.md draws the
states of a hooked transaction."""
