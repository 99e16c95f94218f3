# The checks of tests/lint/new_files for C. These are left out:
#  - DeprecatedOrUnsafeBufferHandling asks for Annex K of C11, which glibc lacks.
#  - The Malloc check ignores the cleanup attribute (base/scoped.h). The sanitizer builds find leaks.
#  - The valist checks of clang-tidy 14 mistake initialized lists for uninitialized ones.
#  - easily-swappable-parameters objects to any two neighbouring parameters of one type.
#  - implicit-widening-of-multiplication-result objects to constants such as 2 * PATH_MAX.
#  - reserved-identifier objects to the loop variable of the Check framework.
Checks: >
  clang-analyzer-*, bugprone-*, performance-*, portability-*,
  misc-redundant-expression, readability-misleading-indentation, readability-redundant-*,
  -clang-analyzer-security.insecureAPI.DeprecatedOrUnsafeBufferHandling,
  -clang-analyzer-unix.Malloc,
  -clang-analyzer-valist.*,
  -bugprone-easily-swappable-parameters,
  -bugprone-implicit-widening-of-multiplication-result,
  -bugprone-reserved-identifier
WarningsAsErrors: '*'
