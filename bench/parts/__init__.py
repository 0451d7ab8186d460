"""A package, so that a part may have the name of a module of the tests."""
