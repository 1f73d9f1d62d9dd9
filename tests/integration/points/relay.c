/* A unit on libmodbus with one coil. Usage: relay PORT LOCK STATE. It refuses writes while the file LOCK exists, and
 * the file STATE exists while the coil is on. */
#include <fcntl.h>
#include <modbus.h>
#include <stdlib.h>
#include <unistd.h>

int main(int argc, char **argv) {
    if (argc != 4) return 2;
    modbus_t *line = modbus_new_tcp("127.0.0.1", atoi(argv[1]));
    modbus_mapping_t *memory = modbus_mapping_new(1, 0, 0, 0);
    unsigned char request[MODBUS_TCP_MAX_ADU_LENGTH];
    int listener = modbus_tcp_listen(line, 1), length;
    unlink(argv[3]);
    while (modbus_tcp_accept(line, &listener) != -1) {
        while ((length = modbus_receive(line, request)) != -1) {
            int is_write = request[modbus_get_header_length(line)] != MODBUS_FC_READ_COILS;
            if (is_write && access(argv[2], F_OK) == 0) {
                modbus_reply_exception(line, request, MODBUS_EXCEPTION_ILLEGAL_DATA_VALUE);
                continue;
            }
            modbus_reply(line, request, length, memory);
            if (memory->tab_bits[0]) close(creat(argv[3], 0600));
            else unlink(argv[3]);
        }
        modbus_close(line);
    }
    return 0;
}
