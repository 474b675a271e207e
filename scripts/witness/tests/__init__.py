"""Tests of the witness on generated runs. They need neither root nor the program."""
