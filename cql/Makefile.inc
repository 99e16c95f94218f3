# cql/: the CQL parser, executor and wire format
noinst_LTLIBRARIES += libcql.la libcql_grammar.la
libcql_la_LIBADD = libcql_grammar.la
libcql_la_SOURCES = \
	cql/auth/masks.c \
	cql/auth/masks.h \
	cql/auth/permission.c \
	cql/auth/permission.h \
	cql/auth/requirements.c \
	cql/auth/requirements.h \
	cql/core/ast.h \
	cql/core/context.h \
	cql/core/execution.c \
	cql/core/execution.h \
	cql/core/guard.c \
	cql/core/guard.h \
	cql/core/message.c \
	cql/core/message.h \
	cql/core/type_class.c \
	cql/cql.h \
	cql/ddl/analyze.c \
	cql/ddl/analyze_check.c \
	cql/ddl/analyze_index.c \
	cql/ddl/analyze_like.c \
	cql/ddl/analyze_table.c \
	cql/ddl/analyze_type.c \
	cql/ddl/analyze_view.c \
	cql/ddl/analyze_view_where.c \
	cql/ddl/annotation.c \
	cql/ddl/annotation.h \
	cql/ddl/compaction_options.c \
	cql/ddl/ddl.h \
	cql/ddl/ddl_private.h \
	cql/ddl/describe.c \
	cql/ddl/describe.h \
	cql/ddl/describe_statement.c \
	cql/ddl/foreign.c \
	cql/ddl/foreign.h \
	cql/ddl/keyspace_options.c \
	cql/ddl/option_map.c \
	cql/ddl/option_warnings.c \
	cql/ddl/table_options.c \
	cql/exec.c \
	cql/exec.h \
	cql/expr/bound_value.c \
	cql/expr/collection.c \
	cql/expr/eval.c \
	cql/expr/expr.c \
	cql/expr/expr.h \
	cql/expr/name.c \
	cql/expr/prepare.c \
	cql/expr/row.c \
	cql/expr/row.h \
	cql/expr/term.c \
	cql/expr/tree.h \
	cql/expr/type.c \
	cql/function/accumulator.c \
	cql/function/aggregate.c \
	cql/function/aggregate.h \
	cql/function/basic.c \
	cql/function/blob.c \
	cql/function/cast.c \
	cql/function/collection.c \
	cql/function/function.c \
	cql/function/function.h \
	cql/function/mask.c \
	cql/function/mask.h \
	cql/function/math.c \
	cql/function/measure.c \
	cql/function/number.c \
	cql/function/operator.c \
	cql/function/partition_key.c \
	cql/function/partition_key.h \
	cql/function/time.c \
	cql/function/vector.c \
	cql/function/writetime.c \
	cql/modify/batch.c \
	cql/modify/build.c \
	cql/modify/cells.c \
	cql/modify/condition.c \
	cql/modify/constraints.c \
	cql/modify/constraints.h \
	cql/modify/guardrails.c \
	cql/modify/json.c \
	cql/modify/list.c \
	cql/modify/list.h \
	cql/modify/modify.c \
	cql/modify/modify.h \
	cql/modify/modify_private.h \
	cql/modify/mutations.c \
	cql/modify/operation.c \
	cql/modify/result.c \
	cql/modify/row_conditions.c \
	cql/modify/rows.c \
	cql/modify/rows.h \
	cql/modify/run.c \
	cql/modify/sequence.c \
	cql/parse/feed.c \
	cql/parse/identifier.c \
	cql/parse/keyword.c \
	cql/parse/parse.c \
	cql/parse/parse.h \
	cql/parse/summary.c \
	cql/parse/tree.c \
	cql/restrictions/eval.c \
	cql/restrictions/indexes.c \
	cql/restrictions/merge.c \
	cql/restrictions/restrictions.c \
	cql/restrictions/restrictions.h \
	cql/restrictions/rules.c \
	cql/restrictions/slices.c \
	cql/restrictions/text.c \
	cql/select/nearest.c \
	cql/select/paging.c \
	cql/select/plan.c \
	cql/select/ranked.c \
	cql/select/rows.c \
	cql/select/rules.c \
	cql/select/run.c \
	cql/select/select.c \
	cql/select/select.h \
	cql/select/select_private.h \
	cql/select/tombstones.c \
	cql/transaction/decide.c \
	cql/transaction/names.c \
	cql/transaction/ports.c \
	cql/transaction/prepare.c \
	cql/transaction/run.c \
	cql/transaction/transaction.h \
	cql/transaction/transaction_private.h \
	cql/wire/envelope.c \
	cql/wire/extensions.h \
	cql/wire/error.c \
	cql/wire/request.c \
	cql/wire/result.c \
	cql/wire/value.c \
	cql/wire/wire.h
# Generated files exist only in the build directory, not in the source tree or the tarball. Lemon's
# output does not compile with the project's warnings. NDEBUG omits its tracing, which writes to a FILE.
libcql_grammar_la_CPPFLAGS = $(AM_CPPFLAGS) -DNDEBUG
libcql_grammar_la_CFLAGS = $(AM_CFLAGS) -Wno-conversion -Wno-sign-conversion -Wno-unused-parameter -Wno-unused-function -Wno-unused-variable \
	-Wno-missing-prototypes -Wno-sign-compare -Wno-type-limits
nodist_libcql_grammar_la_SOURCES = cql/parse/grammar.c cql/parse/lexer.c
BUILT_SOURCES += cql/parse/grammar.h
# Automake applies BUILT_SOURCES only to the targets all, check and install. This rule covers the others.
$(libcql_la_OBJECTS) $(libcql_grammar_la_OBJECTS): | cql/parse/grammar.h
CLEANFILES += cql/parse/grammar.c cql/parse/grammar.h cql/parse/lexer.c
AM_V_LEMON = $(am__v_LEMON_@AM_V@)
am__v_LEMON_ = $(am__v_LEMON_@AM_DEFAULT_V@)
am__v_LEMON_0 = @echo "  LEMON   " $@;
am__v_LEMON_1 =
AM_V_RE2C = $(am__v_RE2C_@AM_V@)
am__v_RE2C_ = $(am__v_RE2C_@AM_DEFAULT_V@)
am__v_RE2C_0 = @echo "  RE2C    " $@;
am__v_RE2C_1 =
# The grammar's files are concatenated, because lemon reads a single file.
CQL_GRAMMAR = $(srcdir)/cql/parse/grammar.y $(srcdir)/cql/parse/grammar_data.y $(srcdir)/cql/parse/grammar_admin.y
cql/parse/grammar.c: $(CQL_GRAMMAR)
	$(AM_V_LEMON)$(MKDIR_P) cql/parse && cat $(CQL_GRAMMAR) > cql/parse/grammar_all.y && $(LEMON) -q -l -dcql/parse cql/parse/grammar_all.y && \
	mv cql/parse/grammar_all.h cql/parse/grammar.h && mv cql/parse/grammar_all.c $@ && rm -f cql/parse/grammar_all.y
cql/parse/grammar.h: cql/parse/grammar.c
	@test -f $@ || { rm -f cql/parse/grammar.c; $(MAKE) $(AM_MAKEFLAGS) cql/parse/grammar.c; }
cql/parse/lexer.c: $(srcdir)/cql/parse/lexer.re
	$(AM_V_RE2C)$(MKDIR_P) cql/parse && $(RE2C) -W --no-debug-info -o $@ $(srcdir)/cql/parse/lexer.re
EXTRA_DIST += \
	cql/README.md \
	cql/auth/README.md \
	cql/core/README.md \
	cql/ddl/README.md \
	cql/expr/README.md \
	cql/function/README.md \
	cql/modify/README.md \
	cql/parse/README.md \
	cql/parse/grammar.y \
	cql/parse/grammar_admin.y \
	cql/parse/grammar_data.y \
	cql/parse/lexer.re \
	cql/restrictions/README.md \
	cql/select/README.md \
	cql/transaction/README.md \
	cql/wire/README.md
