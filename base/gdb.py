"""How gdb shows Ringlet's bytes, keys, rows, types and tables (docs/formats/). See HACKING.md, "Debug".

Structs are printed so by themselves (p/r shows them raw). Encoded bytes in a slice say not what they are:

    p $ringlet_pkey(slice [, table])     a partition key: token and values
    p $ringlet_ckey(slice [, table])     a clustering key
    p $ringlet_row(slice [, table])      a row with its cells
    p $ringlet_value(slice, type)        a serialized value

It reads memory and calls nothing, so core files do as well as processes. What is damaged or unreadable is said,
never raised: a debugger looks at broken things. One more struct: a function with @printer."""
import datetime
import struct
import uuid

import gdb
import gdb.printing

SHOWN_MAX = 200  # bytes of a slice
printers = gdb.printing.RegexpCollectionPrettyPrinter('ringlet')


def printer(name):
    """The function is given a struct's value, and returns its text."""
    def add(function):
        class Printer:
            def __init__(self, value):
                self.value = value

            def to_string(self):
                try:
                    return function(self.value)
                except (gdb.MemoryError, ValueError, IndexError, struct.error, OverflowError) as e:
                    return '<damaged: %s>' % e
        printers.add_printer(name, '^%s$' % name, Printer)
        return function
    return add


# Bytes.

def read(slice_, limit=1 << 20):
    """A base_slice's or base_buf's bytes."""
    length = int(slice_['len'])
    if not length:
        return b''
    if length > 1 << 40:
        raise ValueError('length %d' % length)
    return bytes(gdb.selected_inferior().read_memory(int(slice_['data']), min(length, limit)))


def show(data, length=None):
    """Text if it is text, else hexadecimal."""
    length = len(data) if length is None else length
    shown = data[:SHOWN_MAX]
    more = '…' if length > len(shown) else ''
    try:
        text = shown.decode('utf-8', 'ignore' if more else 'strict')
        if text.isprintable():
            return '"%s"%s' % (text, more)
    except UnicodeDecodeError:
        pass
    return '0x%s%s' % (shown.hex(), more)


def text_of(slice_):
    return read(slice_).decode('utf-8', 'replace')


@printer('base_slice')
def base_slice(v):
    return '%d bytes %s' % (int(v['len']), show(read(v, SHOWN_MAX + 1), int(v['len'])))


@printer('base_buf')
def base_buf(v):
    return '%s, room for %d, at most %d' % (base_slice(v), int(v['cap']), int(v['len_max']))


@printer('base_uuid')
def base_uuid(v):
    return str(uuid.UUID(bytes=bytes(int(v['bytes'][i]) for i in range(16))))


@printer('base_err')
def base_err(v):
    code = int(v['code'])
    if not code:
        return 'OK'
    try:
        name = str(v['code'].cast(gdb.lookup_type('enum base_error'))).replace('BASE_E_', '')
    except gdb.error:
        name = str(code)
    return '%s: %s' % (name, v['text'].string('utf-8', 'replace'))


class Reader:
    def __init__(self, data):
        self.data, self.at = data, 0

    def left(self):
        return len(self.data) - self.at

    def take(self, n):
        if n < 0 or n > self.left():
            raise ValueError('%d bytes wanted at %d, %d left' % (n, self.at, self.left()))
        self.at += n
        return self.data[self.at - n:self.at]

    def varint(self):
        value = shift = 0
        while True:
            byte = self.take(1)[0]
            value |= (byte & 127) << shift
            shift += 7
            if byte < 128:
                return value

    def zigzag(self):
        v = self.varint()
        return v >> 1 ^ -(v & 1)

    def bytes(self):
        return self.take(self.varint())


def signed64(v):
    return (v + (1 << 63)) % (1 << 64) - (1 << 63)


# Types and values (model/type/type.h).

SCALARS = {1: 'ascii', 2: 'bigint', 3: 'blob', 4: 'boolean', 5: 'counter', 6: 'decimal', 7: 'double', 8: 'float', 9: 'int',
           0x0b: 'timestamp', 0x0c: 'uuid', 0x0d: 'text', 0x0e: 'varint', 0x0f: 'timeuuid', 0x10: 'inet', 0x11: 'date',
           0x12: 'time', 0x13: 'smallint', 0x14: 'tinyint', 0x15: 'duration'}
LIST, MAP, SET, UDT, TUPLE, VECTOR = 0x20, 0x21, 0x22, 0x30, 0x31, 0x80
WHOLE = {'bigint': 8, 'counter': 8, 'timestamp': 8, 'int': 4, 'smallint': 2, 'tinyint': 1}  # and their bytes


def params(type_):
    return [type_['params'][i].dereference() for i in range(int(type_['param_count']))]


@printer('model_type')
def model_type(v):
    kind = int(v['kind'])
    if kind in SCALARS:
        return SCALARS[kind]
    if kind == UDT:
        name = text_of(v['name'])
    else:
        name = {LIST: 'list', MAP: 'map', SET: 'set', TUPLE: 'tuple', VECTOR: 'vector'}.get(kind, 'type %d' % kind)
        inner = [model_type(p) for p in params(v)] + ([str(int(v['dimension']))] if kind == VECTOR else [])
        name = '%s<%s>' % (name, ', '.join(inner))
    return 'frozen<%s>' % name if v['frozen'] and kind not in (TUPLE, VECTOR) else name


def quoted(data):
    return "'%s'" % data.decode('utf-8', 'replace').replace("'", "''")


def moment(seconds):
    try:
        return str(datetime.datetime(1970, 1, 1) + datetime.timedelta(seconds=seconds))
    except OverflowError:
        return '%s s' % seconds


def scalar(name, data):
    if name in ('text', 'ascii'):
        return quoted(data)
    if not data:
        return 'empty'
    if name == 'timestamp':
        return "'%s'" % moment(int.from_bytes(data, 'big', signed=True) / 1000)
    if name in WHOLE or name == 'varint':
        return str(int.from_bytes(data, 'big', signed=True))
    if name == 'boolean':
        return 'true' if data[0] else 'false'
    if name in ('double', 'float'):
        return repr(struct.unpack('>d' if name == 'double' else '>f', data)[0])
    if name in ('uuid', 'timeuuid'):
        return str(uuid.UUID(bytes=data))
    if name == 'date':
        return "'%s'" % moment((int.from_bytes(data, 'big') - (1 << 31)) * 86400)[:10]
    if name == 'decimal':
        return '%de%d' % (int.from_bytes(data[4:], 'big', signed=True), -int.from_bytes(data[:4], 'big', signed=True))
    return '0x' + data.hex()


def value(type_, data):
    """A serialized value (native protocol, section 6) as CQL has it; bytes when it is of no known form."""
    kind = int(type_['kind'])
    if kind in SCALARS:
        return scalar(SCALARS[kind], data)
    if kind == VECTOR:
        return '0x' + data.hex()
    r, inner, out = Reader(data), params(type_), []
    left = len(inner) if kind in (UDT, TUPLE) else int.from_bytes(r.take(4), 'big') * (2 if kind == MAP else 1)
    while left and r.left():
        length = int.from_bytes(r.take(4), 'big', signed=True)
        out.append('null' if length < 0 else value(inner[len(out) % len(inner)], r.take(length)))
        left -= 1
    if kind == MAP:
        out = ['%s: %s' % pair for pair in zip(out[::2], out[1::2])]
    if kind == UDT:
        out = ['%s: %s' % (text_of(type_['field_names'][i]), field) for i, field in enumerate(out)]
    return {LIST: '[%s]', TUPLE: '(%s)'}.get(kind, '{%s}') % ', '.join(out)


# Keys (docs/formats/keys.md).

POSITIONS = {0x08: 'static', 0x10: 'before', 0x20: 'at', 0x40: 'after'}


def unescape(r, flip=0):
    """Up to 00 01, each 00 FF being a 00."""
    out = bytearray()
    while True:
        byte = r.take(1)[0] ^ flip
        if byte == 0 and r.take(1)[0] ^ flip == 1:
            return bytes(out)
        out.append(byte)


def pkey(data, table=None):
    r = Reader(data)
    token = int.from_bytes(r.take(8), 'big') - (1 << 63)
    key = unescape(r)
    columns = columns_of(table, 0) if table else []
    if len(columns) == 1:
        text = value(columns[0]['type'].dereference(), key)
    elif columns:
        parts, k = [], Reader(key)
        for column in columns:
            parts.append(value(column['type'].dereference(), k.take(int.from_bytes(k.take(2), 'big'))))
            k.take(1)
        text = ', '.join(parts)
    else:
        text = show(key)
    return '(%s) token %d' % (text, token)


def component(r, type_, flip):
    """One clustering value; None: a type whose end cannot be found here."""
    name = SCALARS.get(int(type_['kind']))
    size = WHOLE.get(name) or {'date': 4, 'time': 8, 'boolean': 1, 'double': 8, 'float': 4, 'uuid': 16, 'timeuuid': 16}.get(name)
    if name in ('text', 'ascii', 'blob', 'inet'):
        return scalar(name, unescape(r, flip))
    if not size:
        return None
    data = bytearray(b ^ flip for b in r.take(size))
    if name in WHOLE:
        data[0] ^= 0x80
    elif name in ('double', 'float'):
        data = bytearray(b ^ 0xff for b in data) if data[0] < 0x80 else bytearray([data[0] ^ 0x80]) + data[1:]
    elif name == 'timeuuid':
        data = data[4:8] + data[2:4] + data[0:2] + bytes(b ^ 0x80 for b in data[8:])
    elif name == 'uuid':
        if data[0] >> 4 == 1:
            data = data[4:8] + data[2:4] + data[0:2] + data[8:]
        else:  # the version stands first
            digits = data[:8].hex()
            data = bytearray.fromhex(digits[1:13] + digits[0] + digits[13:]) + data[8:]
    return scalar(name, bytes(data))


def ckey(data, table=None):
    if not data:
        return 'nothing'
    r, out = Reader(data), []
    for column in columns_of(table, 1) if table else []:
        flip = 0xff if column['descending'] else 0
        mark = r.take(1)[0]
        if mark in POSITIONS:
            r.at -= 1
            break
        text = component(r, column['type'].dereference(), flip) if mark == 0x30 else 'empty'
        if text is None:
            r.at -= 1
            break
        out.append(text)
    rest = data[r.at:]
    if len(rest) > 1:
        out.append('0x' + rest[:-1][:SHOWN_MAX].hex())
    return '%s (%s)' % (POSITIONS.get(rest[-1], '0x%02x' % rest[-1]) if rest else 'no position', ', '.join(out))


# Rows (docs/formats/row.md).

TS_NONE = -1 << 63


@printer('model_deletion')
def model_deletion(v):
    return deletion(int(v['ts']), int(v['local_s']))


def deletion(ts, local_s):
    return 'none' if ts == TS_NONE else 'deleted up to %d, at %s' % (ts, moment(local_s))


def column_name(table, number):
    for i in range(int(table['column_count'])) if table else []:
        if int(table['columns'][i]['id']) == number:
            return text_of(table['columns'][i]['name']), table['columns'][i]['type'].dereference()
    return 'column %d' % number, None


def cell_text(table, number, flags, ts, ttl, local_s, path, data, row_ts):
    name, type_ = column_name(table, number)
    if path:
        name += '[0x%s]' % path.hex()
    if flags & 0x40:
        return '%s: %s' % (name, deletion(ts, local_s))
    if flags & 1:
        text = name + ' dead since ' + moment(local_s)
    else:
        plain = type_ is not None and not path and not flags & 0x80
        text = '%s = %s' % (name, value(type_, data) if plain else show(data))
    if flags & 2:
        text += ' ttl %d, until %s' % (ttl, moment(local_s))
    return text + (' @%d' % ts if ts != row_ts else '')


def cells(data, row_ts, table=None):
    r, number = Reader(data), 0
    while r.left():
        number += r.varint()
        flags = r.take(1)[0]
        ts = signed64(row_ts - r.zigzag()) if flags & 4 else row_ts
        ttl = r.varint() if flags & 2 else 0
        local_s = r.varint() if flags & 0x43 else 0
        path = r.bytes() if flags & 0x10 else b''
        if flags & 0x20:
            r.bytes()
        data = b'' if flags & 0x49 else r.bytes()
        yield cell_text(table, number, flags, ts, ttl, local_s, path, data, row_ts)


def row(data, table=None):
    if not data:
        return 'nothing'
    r = Reader(data)
    flags, row_ts = r.take(1)[0], int.from_bytes(r.take(8), 'little', signed=True)
    out = ['row @%d' % row_ts]
    if flags & 2:
        out.append('ttl %d, until %s' % (r.varint(), moment(r.varint())))
    if flags & 4:
        out.append(deletion(signed64(row_ts - r.zigzag()), r.varint()))
    if flags & 8:
        r.bytes()
    return ', '.join(out) + ' {%s}' % ', '.join(cells(data[r.at:], row_ts, table))


@printer('model_row')
def model_row(v):
    ts = int(v['row_ts'])
    return 'row @%d, %s {%s}' % (ts, 'lives' if int(v['flags']) & 1 else 'not inserted', ', '.join(cells(read(v['cells']), ts)))


@printer('model_cell')
def model_cell(v):
    return cell_text(None, int(v['column']), int(v['flags']), int(v['ts']), int(v['ttl']), int(v['local_s']), read(v['path']),
                     read(v['value']), None)


@printer('model_partition')
def model_partition(v):
    return '%s, deletion: %s, static: %s' % (pkey(read(v['pkey'])) if int(v['pkey']['len']) else 'the end',
                                             model_deletion(v['deletion']), row(read(v['static_row'])))


@printer('model_item')
def model_item(v):
    kind = int(v['kind'])
    if kind == 0:
        return 'the end'
    if kind == 1:
        return '%s: %s' % (ckey(read(v['ckey'])), row(read(v['row'])))
    return 'marker %s, left: %s, right: %s' % (ckey(read(v['ckey'])), model_deletion(v['before']), model_deletion(v['after']))


@printer('model_mutation')
def model_mutation(v):
    return 'table %s, %s, deletion: %s, static: %s, %d ranges, %d rows' % (
        base_uuid(v['table_id']), pkey(read(v['pkey'])), model_deletion(v['deletion']), row(read(v['static_row'])),
        int(v['range_count']), int(v['row_count']))


# The schema (model/schema/).

def columns_of(table, kind=None):
    """kind: of enum model_column_kind."""
    columns = [table['columns'][i] for i in range(min(int(table['column_count']), 2000))]
    return [c for c in columns if kind is None or int(c['kind']) == kind]


@printer('model_column')
def model_column(v):
    return '%s %s%s' % (text_of(v['name']), model_type(v['type'].dereference()), ' static' if int(v['kind']) == 2 else '')


@printer('model_table')
def model_table(v):
    def names(kind):
        return ', '.join(text_of(c['name']) + (' DESC' if c['descending'] else '') for c in columns_of(v, kind))
    key = '(%s)' % names(0) + (', ' + names(1) if names(1) else '')
    return '%s.%s (%s, PRIMARY KEY (%s)) %s' % (text_of(v['keyspace']), text_of(v['name']),
                                               ', '.join(model_column(c) for c in columns_of(v)), key, base_uuid(v['id']))


@printer('model_keyspace')
def model_keyspace(v):
    return '%s: %d tables, %d types' % (text_of(v['name']), int(v['table_count']), int(v['type_count']))


# Functions.

class Function(gdb.Function):
    def __init__(self, name, decode):
        super().__init__('ringlet_' + name)
        self.decode = decode

    def invoke(self, slice_, about=None):
        about = about.dereference() if about is not None and about.type.strip_typedefs().code == gdb.TYPE_CODE_PTR else about
        try:
            return self.decode(read(slice_), about)
        except (gdb.MemoryError, ValueError, IndexError, struct.error) as e:
            return '<damaged: %s>' % e


Function('pkey', pkey)
Function('ckey', ckey)
Function('row', row)
Function('value', lambda data, type_: value(type_, data))
gdb.printing.register_pretty_printer(gdb.current_objfile(), printers, replace=True)
